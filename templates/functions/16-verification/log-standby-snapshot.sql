-- A replica finishes its copy of a slot once the original has moved on, which on an idle primary takes this record.
-- Writes: a record in the WAL
DO $$ BEGIN
  IF to_regproc('pg_log_standby_snapshot') IS NOT NULL THEN PERFORM pg_log_standby_snapshot(); END IF;
END $$
