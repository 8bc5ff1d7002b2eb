-- Runs at the start of every Postgres session of these scripts, and overrides database settings that could
-- interfere. For example, a custom search path could make the superuser call a user's function instead of a
-- built-in one. Commits in this session do not wait for a synchronous standby, because that standby may be
-- lost. Application commits and row repairs still wait for the standby.
SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
SET ROLE NONE;
SET spock.readonly = off;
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
