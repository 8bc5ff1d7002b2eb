-- Passes its arguments to run-in-database.sql. They are separate because the API takes 1024 characters per statement.
SELECT set_config('plan_recovery.database', :'database', true),
  set_config('plan_recovery.statements', :'statements', true)
