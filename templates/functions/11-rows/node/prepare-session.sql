-- Prepares a Postgres session for the row comparison. The settings make every node format a value as the same text, and
-- limit the session's memory. They also keep the session's temporary objects from firing event triggers.
SET TimeZone = UTC; SET IntervalStyle = postgres; SET bytea_output = hex; SET extra_float_digits = 3;
SET lc_monetary = 'C'; SET row_security = off; SET session_replication_role = replica;
SET work_mem = '16MB'; SET hash_mem_multiplier = 1; SET max_parallel_workers_per_gather = 0;
SET lock_timeout = '10 s'; SET client_connection_check_interval = '500 ms';
DO $$ DECLARE name text := min(evtname) FROM pg_event_trigger WHERE evtenabled IN ('A', 'R');
BEGIN
  IF name IS NOT NULL AND current_setting('event_triggers', true) IS NULL THEN
    RAISE 'the event trigger % would fire, and only Postgres 17 and later can prevent that', name;
  END IF;
END $$;
