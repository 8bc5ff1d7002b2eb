-- Connects this session to the primary of each of these nodes, as Spock does, and defines `ask` and `catch_up`. It calls
-- the library of dblink without creating the extension, so everything ends with the session.
-- Writes: temporary tables, and a sync event on each node
SET TRANSACTION READ WRITE;
SET spock.enable_ddl_replication = off;
SET client_min_messages = error;
SET search_path = pg_catalog;
SET statement_timeout = '1 d';
SET jit = off;
SET plan.patience = :'patience';
CREATE FUNCTION pg_temp.connect(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_connect';
CREATE FUNCTION pg_temp.send(text, text) RETURNS int STRICT LANGUAGE c AS 'dblink', 'dblink_send_query';
CREATE FUNCTION pg_temp.receive(text) RETURNS SETOF record STRICT LANGUAGE c AS 'dblink', 'dblink_get_result';
CREATE FUNCTION pg_temp.execute(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_exec';

-- The Control Plane updates only the addresses that a subscription uses. So this node borrows the certificates of
-- one, and connects locally.
CREATE TEMP TABLE nodes AS
WITH providers AS (
  SELECT sub_origin, if_dsn FROM spock.subscription JOIN spock.node_interface ON if_id = sub_origin_if)
SELECT name, node_id AS id, CASE WHEN node_id = (SELECT node_id FROM spock.local_node)
  THEN (SELECT min(if_dsn) FROM providers) || format(' host=%s port=%s', local_host, current_setting('port'))
  ELSE (SELECT min(if_dsn) FROM providers WHERE sub_origin = node_id) END AS dsn
FROM jsonb_array_elements_text(:'nodes') AS names (name) LEFT JOIN spock.node ON node_name = name,
  CAST(CASE WHEN inet_server_addr() IS NULL THEN current_setting('unix_socket_directories') ELSE 'localhost' END
    AS text) AS local_host;

DO $$ DECLARE node record; reason text;
BEGIN
  FOR node IN TABLE nodes LOOP
    IF node.dsn IS NULL THEN RAISE 'there is no subscription to node %', node.name; END IF;
    BEGIN
      PERFORM pg_temp.connect(node.name, node.dsn || ' tcp_user_timeout=10000 keepalives_idle=10');
    EXCEPTION WHEN connection_exception THEN
      GET STACKED DIAGNOSTICS reason = PG_EXCEPTION_DETAIL;
      RAISE 'could not connect to node %: %', node.name, reason;
    END;
    -- Every node has to write a value as the same text.
    PERFORM pg_temp.execute(node.name, $sql$
      SET search_path = pg_catalog; SET standard_conforming_strings = on; SET bytea_output = hex;
      SET TimeZone = UTC; SET DateStyle = ISO; SET IntervalStyle = postgres;
      SET extra_float_digits = 3; SET lc_monetary = 'C'; SET jit = off;
      SET statement_timeout = '1 d'; SET idle_session_timeout = 0; SET lock_timeout = '1 min' $sql$);
  END LOOP;
END $$;

-- Runs a query on all nodes at once. Its rows are JSON.
CREATE FUNCTION pg_temp.ask(query text) RETURNS TABLE (node text, answer jsonb) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.send(name, format('SELECT to_jsonb(answer) FROM (%s) AS answer', query)) FROM nodes;
  RETURN QUERY SELECT name, line FROM nodes, pg_temp.receive(name) AS (line jsonb);
  PERFORM FROM nodes, pg_temp.receive(name) AS (line jsonb); -- the end of the results
END $$;

-- Returns once every node has applied all that the others have committed so far.
CREATE FUNCTION pg_temp.catch_up() RETURNS void LANGUAGE plpgsql AS $$
DECLARE events jsonb; behind text; deadline timestamptz;
BEGIN
  deadline := clock_timestamp() + current_setting('plan.patience')::int * interval '1 s';
  SELECT jsonb_object_agg(node, answer->'lsn') INTO events FROM pg_temp.ask('SELECT spock.sync_event() AS lsn');
  LOOP
    SELECT format('%s does not catch up with %s', node, answer->>'provider') INTO behind FROM pg_temp.ask($sql$
      SELECT node_name AS provider, coalesce(remote_lsn, '0/0') AS lsn
      FROM spock.subscription JOIN spock.node ON node_id = sub_origin
      LEFT JOIN pg_replication_origin_status ON external_id = sub_slot_name $sql$)
    WHERE (answer->>'lsn')::pg_lsn < (events->>(answer->>'provider'))::pg_lsn;
    EXIT WHEN behind IS NULL;
    IF clock_timestamp() > deadline THEN RAISE '%', behind; END IF;
    PERFORM pg_sleep(0.05);
  END LOOP;
END $$;
