-- Logs a standby snapshot on a primary. A replica's copy of a logical slot becomes usable only after the primary's slot
-- has advanced, and on an idle primary the slot cannot advance without this WAL record.
-- Writes: a record in the WAL
DO $$ BEGIN
  IF to_regproc('pg_log_standby_snapshot') IS NOT NULL THEN PERFORM pg_log_standby_snapshot(); END IF;
END $$
