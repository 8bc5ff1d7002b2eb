-- Terminates the sessions of a comparison, which makes the nodes roll back any uncommitted repair. Also deletes the
-- planned changes, so that a delayed call that reaches Postgres afterwards finds nothing to apply.
-- Writes: pg_terminate_backend for our own sessions, and DELETE in plan_comparison
DO $$ BEGIN
  PERFORM pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = :'session';
  IF to_regclass('plan_comparison.changes') IS NOT NULL THEN DELETE FROM plan_comparison.changes; END IF;
END $$;
SELECT 'true'
