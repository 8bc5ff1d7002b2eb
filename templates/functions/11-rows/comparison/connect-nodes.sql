-- Connects this session to the primary of each node, with the connection strings that Spock uses. It loads dblink's
-- library directly, so the extension need not be created. The parameter `request` is the row comparison's input: see
-- comparison.sh. The parameters `settings` and `prelude` are SQL that prepares the session on each node.
-- Writes: temporary tables, and a sync event on each node
SET application_name = :'session';
SET enable_nestloop = off; -- a wrong estimate must not make a join take quadratic time
CREATE FUNCTION pg_temp.connect(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_connect';
CREATE FUNCTION pg_temp.query(text, text) RETURNS SETOF record STRICT LANGUAGE c AS 'dblink', 'dblink_record';
CREATE FUNCTION pg_temp.send(text, text) RETURNS int STRICT LANGUAGE c AS 'dblink', 'dblink_send_query';
CREATE FUNCTION pg_temp.receive(text) RETURNS SETOF record STRICT LANGUAGE c AS 'dblink', 'dblink_get_result';
CREATE FUNCTION pg_temp.execute(text, text) RETURNS text STRICT LANGUAGE c AS 'dblink', 'dblink_exec';

CREATE TEMP TABLE request AS
SELECT :'settings'::text AS settings, :'prelude'::text AS prelude, *
FROM jsonb_to_record(:'request') AS (database text, run text, nodes jsonb, losses jsonb,
  checked jsonb, tables text[], earlier_gaps jsonb, is_total boolean, has_other_schema boolean, accepted jsonb,
  approved text[], used text[], source text, is_accepting boolean, closing_rule text, patience int);
CREATE TEMP TABLE nodes AS
SELECT node.*
FROM request, jsonb_to_recordset(nodes)
  AS node (node text, id oid, dsn text, copy_of text, replayed jsonb, recent_from timestamptz);

CREATE FUNCTION pg_temp.open_connection(connection text, n nodes) RETURNS void LANGUAGE plpgsql AS $$
DECLARE reason text;
BEGIN
  PERFORM pg_temp.connect(connection, n.dsn || ' tcp_user_timeout=10000 keepalives_idle=10 connect_timeout=10');
  PERFORM pg_temp.execute(connection, settings) FROM request;
EXCEPTION WHEN connection_exception THEN
  GET STACKED DIAGNOSTICS reason = PG_EXCEPTION_DETAIL;
  RAISE 'could not connect to node %: %', n.node, reason;
END $$;

-- Calls a function on a node and discards the result. dblink_exec cannot do this, because it rejects a SELECT.
CREATE FUNCTION pg_temp.perform(connection text, call text) RETURNS void LANGUAGE sql AS $$
  SELECT FROM pg_temp.query(connection, format('SELECT count(*) FROM %s', call)) AS (count bigint) $$;

-- Returns text for an error message, naming each node whose synchronous standby is missing. Spock sends a change
-- only once that standby has it, so the other nodes cannot catch up with such a node.
CREATE FUNCTION pg_temp.describe_missing_standbys() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('. Commits on %s wait for a synchronous standby (%s): see no-primary.md', node, names), '')
  FROM nodes, pg_temp.query(node, $sql$
    SELECT names FROM current_setting('synchronous_standby_names') AS names
    WHERE names <> '' AND (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))
      < coalesce(substring(names, '(\d+) *\(')::int, 1) $sql$) AS (names text) $$;

-- Returns text for an error message, naming the transactions that may be blocking the script on a node. These are
-- the three oldest transactions that hold more than a read lock. Prepared transactions have no session, so they are
-- looked up separately.
CREATE FUNCTION pg_temp.describe_blockers(node text) RETURNS text LANGUAGE sql AS $$
  SELECT '. Look at ' || string_agg(name, ', and ') FROM pg_temp.query(node, $sql$
    SELECT name FROM (
      SELECT format('session %s (user %s, application "%s")', pid, usename, application_name), xact_start
      FROM pg_stat_activity WHERE backend_type = 'client backend' AND datname = current_database()
        AND xact_start < now() - interval '1 s'
        AND pid IN (SELECT pid FROM pg_locks WHERE granted AND relation IS NOT NULL AND mode <> 'AccessShareLock')
      UNION ALL SELECT format('the prepared transaction %L', gid), prepared FROM pg_prepared_xacts
      WHERE database = current_database()) AS blockers (name, began)
    ORDER BY began LIMIT 3 $sql$) AS (name text) $$;

-- Waits until no node is still applying a commit from a lost node. Even after its provider is gone, Spock finishes
-- applying a commit that has arrived. A repair during that time would apply the same changes twice.
CREATE FUNCTION pg_temp.wait_for_lost_providers() RETURNS void LANGUAGE plpgsql AS $$
DECLARE held record; deadline timestamptz := clock_timestamp() + patience * interval '1 s' FROM request;
BEGIN
  LOOP
    SELECT node, provider INTO held FROM nodes, pg_temp.query(node, $sql$
      SELECT node_name FROM spock.subscription JOIN spock.node ON node_id = sub_origin
      JOIN pg_stat_activity ON backend_type = format('spock apply %s:%s', datid, sub_id)
      WHERE backend_xid IS NOT NULL OR wait_event_type = 'Lock' $sql$) AS (provider text)
    WHERE provider NOT IN (SELECT node FROM nodes);
    EXIT WHEN NOT FOUND;
    IF clock_timestamp() > deadline THEN
      RAISE connection_exception USING MESSAGE = format('%s is still applying a commit of %s%s',
        held.node, held.provider, pg_temp.describe_blockers(held.node));
    END IF;
    PERFORM pg_sleep(0.1);
  END LOOP;
END $$;

-- Waits until every node has applied everything that the other nodes have committed so far.
CREATE FUNCTION pg_temp.catch_up() RETURNS void LANGUAGE plpgsql AS $$
DECLARE events jsonb; behind text; is_final boolean;
  deadline timestamptz := clock_timestamp() + patience * interval '1 s' FROM request;
BEGIN
  SELECT jsonb_object_agg(id, lsn) INTO events FROM nodes, pg_temp.query(node, 'SELECT spock.sync_event()') AS (lsn pg_lsn);
  LOOP
    SELECT CASE WHEN is_enabled THEN format('%s does not catch up with %s', node, provider)
      ELSE format('the subscription of %s to %s is disabled. If spock.exception_behaviour is sub_disable, set it to '
        'transdiscard until the rows are repaired. Then run on %1$s: SELECT spock.sub_enable(%3$L);', node, provider, name) END,
      NOT is_enabled
    INTO behind, is_final FROM nodes, pg_temp.query(node, $sql$
      SELECT node_id, node_name, sub_name, sub_enabled, coalesce(remote_lsn, '0/0')
      FROM spock.subscription JOIN spock.node ON node_id = sub_origin
      LEFT JOIN pg_replication_origin_status ON external_id = sub_slot_name $sql$)
      AS (origin text, provider text, name text, is_enabled boolean, lsn pg_lsn)
    WHERE lsn < (events->>origin)::pg_lsn ORDER BY is_enabled;
    EXIT WHEN behind IS NULL;
    IF is_final OR clock_timestamp() > deadline THEN
      RAISE connection_exception USING MESSAGE = concat(behind, pg_temp.describe_missing_standbys());
    END IF;
    PERFORM pg_sleep(0.02);
  END LOOP;
END $$;

SELECT pg_temp.open_connection(node, nodes) FROM nodes;
SELECT pg_temp.wait_for_lost_providers();
SELECT pg_temp.catch_up();
SELECT pg_temp.execute(node, prelude) FROM nodes, request;

-- Lists the replicated tables of all nodes.
--   is_alike    the table has the same definition on all nodes
--   is_strict   a row must exist on all nodes or on none. False if a delete may fail to replicate: either
--               deletes are not replicated, or a row filter may block one, as it sees only the row's key
--   largest     the node with the most rows. Its keys divide the table into ranges for the comparison
CREATE TEMP TABLE tables AS
SELECT name COLLATE "C", count(*) = (SELECT count(*) FROM nodes) AND min(shape) = max(shape) AS is_alike,
  every(has_key) AS has_key, every(has_deletes AND NOT has_filter) AS is_strict, max(size) AS size,
  every(has_deletes) AS has_deletes, every(has_updates) AS has_updates, every(has_truncates) AS has_truncates,
  min(caveat) AS caveat, bool_or(has_deltas) AS has_deltas, every(has_whole_updates) AS has_whole_updates,
  (array_agg(node ORDER BY size DESC))[1] AS largest, min(root) AS root
FROM nodes, pg_temp.query(node, $sql$
  SELECT name, root, shape, has_key, has_deletes, has_updates, has_truncates, has_filter, size, caveat, has_deltas,
    has_whole_updates FROM tables $sql$)
  AS (name text, root text, shape text, has_key boolean, has_deletes boolean, has_updates boolean,
    has_truncates boolean, has_filter boolean, size bigint, caveat text, has_deltas boolean,
    has_whole_updates boolean)
GROUP BY 1;
CREATE UNIQUE INDEX ON tables (name);

-- Lists the tables whose rows differ between nodes by design, and so cannot be compared. Such a table is in
-- a replication set that only some nodes subscribe to. No other set delivers the same changes to all nodes.
CREATE TEMP TABLE split_tables AS
WITH subscriptions AS (
    SELECT sets FROM nodes, pg_temp.query(node, 'SELECT sub_replication_sets FROM spock.subscription') AS (sets text[])),
  memberships AS (
    SELECT name COLLATE "C", set, operation, bool_or(has_filter) AS has_filter FROM nodes, pg_temp.query(node, $sql$
      SELECT set_reloid::regclass, set_name, operation, set_row_filter IS NOT NULL
      FROM spock.replication_set_table JOIN spock.replication_set USING (set_id),
        LATERAL (VALUES ('insert', replicate_insert), ('update', replicate_update), ('delete', replicate_delete),
          ('truncate', replicate_truncate)) AS operations (operation, is_replicated)
      WHERE is_replicated $sql$) AS (name text, set text, operation text, has_filter boolean) GROUP BY 1, 2, 3),
  reach AS (
    SELECT set, every(set = ANY (sets)) AS has_all, bool_or(set = ANY (sets)) AS has_some
    FROM (SELECT DISTINCT set FROM memberships) AS names, subscriptions GROUP BY set)
SELECT DISTINCT name FROM memberships JOIN reach USING (set) GROUP BY name, operation
HAVING bool_or(has_some AND NOT has_all) AND NOT bool_or(has_all AND NOT has_filter);
DELETE FROM split_tables WHERE name IN (SELECT name FROM tables WHERE NOT is_alike);
UPDATE tables SET is_alike = false WHERE name IN (TABLE split_tables);

-- The pairs of tables that a foreign key links on any node.
CREATE TEMP VIEW links AS
SELECT DISTINCT root, other FROM nodes, pg_temp.query(node, 'TABLE links') AS (root text, other text);

-- Runs a query in this session, and copies its result to the temporary table `staged` on a node, replacing that
-- table's rows. The result is sent a few megabytes at a time.
CREATE FUNCTION pg_temp.stage(connection text, query text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE batch text;
BEGIN
  PERFORM pg_temp.execute(connection, 'DELETE FROM staged');
  FOR batch IN EXECUTE format($sql$
    SELECT array_agg(line)::text FROM (
      SELECT line, sum(length(line) + 200) OVER (ROWS UNBOUNDED PRECEDING) / 4000000 AS number FROM (
        SELECT ROW(key, old_row, new_row, copies, NULL, NULL, xid)::text AS line
        FROM (%s) AS s) AS lines) AS numbered
    GROUP BY number $sql$, query)
  LOOP
    PERFORM pg_temp.execute(connection, format('INSERT INTO staged SELECT * FROM unnest(%L::staged[])', batch));
  END LOOP;
END $$;
