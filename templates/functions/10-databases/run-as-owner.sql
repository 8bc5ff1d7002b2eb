-- Defines `run_as_owner`, for a statement on an application's table. Even planning one can call the owner's functions.
-- Postgres refreshes a materialized view as its owner, in the same restricted mode in which Spock applies a change. Such
-- a function can then neither leave that role nor leave anything behind in the session.
-- Writes: CREATE SCHEMA plan_sandbox and ALTER ROLE, which last only for the statement
SET session_replication_role = replica;
CREATE FUNCTION pg_temp.run_as_owner(relation regclass, columns text, statement text, path text = 'pg_catalog')
RETURNS SETOF record LANGUAGE plpgsql AS $$
DECLARE owner regrole; needs_bypass boolean;
BEGIN
  -- As under Spock, the functions of an ordinary owner find their tables in the usual search path.
  SELECT relowner, relforcerowsecurity AND NOT (rolbypassrls OR rolsuper),
    concat_ws(', ', path, CASE WHEN NOT rolsuper THEN nullif(reset_val, '') END) INTO owner, needs_bypass, path
  FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner, pg_settings
  WHERE pg_class.oid = relation AND name = 'search_path';
  CREATE SCHEMA plan_sandbox;
  EXECUTE format($sql$
    CREATE FUNCTION plan_sandbox.run(text, text) RETURNS TABLE (%s) LANGUAGE plpgsql
      AS 'BEGIN PERFORM set_config(''search_path'', $1, true); RETURN QUERY EXECUTE $2; END';
    GRANT EXECUTE ON FUNCTION plan_sandbox.run TO PUBLIC $sql$, columns);
  EXECUTE format('CREATE MATERIALIZED VIEW plan_sandbox.result AS SELECT * FROM plan_sandbox.run(%L, %L) WITH NO DATA',
    path, statement);
  EXECUTE format('ALTER MATERIALIZED VIEW plan_sandbox.result OWNER TO %s', owner);
  IF needs_bypass THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', owner); END IF;
  REFRESH MATERIALIZED VIEW plan_sandbox.result;
  IF needs_bypass THEN EXECUTE format('ALTER ROLE %s NOBYPASSRLS', owner); END IF;
  RETURN QUERY EXECUTE 'TABLE plan_sandbox.result';
  DROP SCHEMA plan_sandbox CASCADE;
END $$;
