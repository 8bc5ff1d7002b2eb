-- Passes its arguments to run-in-database.sql as settings. This is a separate statement because the API accepts at most
-- 1024 characters in each statement of a script.
SELECT set_config('plan_recovery.database', :'database', true),
  set_config('plan_recovery.statements', :'statements', true)
