-- Defines `run_as_owner`, which runs a statement on an application's table with the privileges of the table's owner.
-- Even planning such a statement can call functions that the owner wrote, and those must not run as the superuser.
-- The statement runs inside the refresh of a materialized view, because Postgres runs a refresh as the view's owner. A
-- refresh is also security-restricted, as Spock's apply worker is. So the owner's functions can neither switch roles
-- nor leave anything behind in the session.
-- All statements in one transaction share that view, so they must return the same columns. After the last statement,
-- the transaction must call `close_sandbox`.
-- Writes: CREATE SCHEMA plan_sandbox and ALTER ROLE, which are never committed
SET session_replication_role = replica;
CREATE FUNCTION pg_temp.open_sandbox(columns text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  CREATE SCHEMA plan_sandbox;
  EXECUTE format($sql$ CREATE FUNCTION plan_sandbox.run(text[], text) RETURNS TABLE (%s) LANGUAGE plpgsql AS $body$
    DECLARE plan_result refcursor := 'plan_result';
    BEGIN
      PERFORM set_config('search_path', $1[1], true);
      OPEN plan_result NO SCROLL FOR EXECUTE $2;
      PERFORM set_config('search_path', $1[2], true);
      RETURN QUERY EXECUTE 'FETCH ALL FROM plan_result';
      CLOSE plan_result;
    END $body$ $sql$, columns);
  GRANT EXECUTE ON FUNCTION plan_sandbox.run TO PUBLIC;
  CREATE MATERIALIZED VIEW plan_sandbox.result AS
  SELECT * FROM plan_sandbox.run(current_setting('plan.paths')::text[], current_setting('plan.statement')) WITH NO DATA;
END $$;

CREATE FUNCTION pg_temp.close_sandbox() RETURNS void LANGUAGE sql AS 'DROP SCHEMA IF EXISTS plan_sandbox CASCADE';

CREATE FUNCTION pg_temp.run_as_owner(relation regclass, columns text, statement text) RETURNS SETOF record
LANGUAGE plpgsql AS $$
DECLARE owner regrole; needs_bypass boolean; paths text[];
BEGIN
  -- Choose two search paths. The owner's functions get the default path, as they do under Spock. So does
  -- the statement, unless the owner is a superuser. The statement then gets only pg_catalog and pg_temp, so
  -- that no other user can override a built-in.
  SELECT relowner, relforcerowsecurity AND NOT (rolbypassrls OR rolsuper),
    ARRAY[CASE WHEN rolsuper THEN 'pg_catalog, pg_temp' ELSE usual END, usual] INTO owner, needs_bypass, paths
  FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner, pg_settings,
    concat_ws(', ', 'pg_catalog', nullif(reset_val, ''), 'pg_temp') AS usual
  WHERE pg_class.oid = relation AND name = 'search_path';
  PERFORM set_config('plan.paths', paths::text, true), set_config('plan.statement', statement, true);
  IF to_regnamespace('plan_sandbox') IS NULL THEN PERFORM pg_temp.open_sandbox(columns); END IF;
  EXECUTE format('ALTER MATERIALIZED VIEW plan_sandbox.result OWNER TO %s', owner);
  IF needs_bypass THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', owner); END IF;
  REFRESH MATERIALIZED VIEW plan_sandbox.result;
  IF needs_bypass THEN EXECUTE format('ALTER ROLE %s NOBYPASSRLS', owner); END IF;
  RETURN QUERY EXECUTE 'TABLE plan_sandbox.result';
END $$;
