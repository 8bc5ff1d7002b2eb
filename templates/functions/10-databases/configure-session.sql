-- Begins every session of these scripts, so that no setting of the user's applies to it. With the user's search path, a
-- function of theirs could also take the place of a built-in one, and run as the superuser.
-- Its own commits wait for no synchronous standby, which may be lost. Those of applications and of a row repair still do.
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET ROLE NONE;
SET search_path = pg_catalog, pg_temp;
DO $$ BEGIN
  PERFORM set_config(name, value, false) FROM pg_settings JOIN (VALUES
    ('statement_timeout', '0'), ('transaction_timeout', '0'), ('lock_timeout', '1 min'),
    ('idle_session_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
    ('default_transaction_read_only', 'off'), ('default_transaction_isolation', 'read committed'),
    ('standard_conforming_strings', 'on'), ('array_nulls', 'on'), ('DateStyle', 'ISO'),
    ('client_min_messages', 'error'), ('jit', 'off'), ('synchronous_commit', 'local'),
    ('spock.enable_ddl_replication', 'off'), ('event_triggers', 'off')) AS wanted (name, value) USING (name);
END $$;
