-- Rereads the "candidates": the rows that seemed to differ between nodes during the table scan. Some of
-- them differed only because a change was still replicating. So each is read twice on every node: first in
-- a snapshot, which contains only whole commits, and again once all nodes have caught up.
--
-- Defines `reread_differing_rows`, which stores both versions in `readings`.
-- Writes: temporary tables
CREATE TEMP TABLE cutoffs (node text, id oid, at timestamptz, wall_time timestamptz);
CREATE TEMP TABLE discards (node text, origin oid, at timestamptz);
CREATE TEMP TABLE discarded_deletes (name text COLLATE "C", key text COLLATE "C", node text, at timestamptz);
CREATE TEMP TABLE readings (name text COLLATE "C", node text, is_later boolean, key text COLLATE "C", hash bigint,
  xid bigint, origin oid, at timestamptz, is_shared boolean, copies bigint, row_json jsonb, stored_key text);
CREATE INDEX ON readings (name);

-- Opens a snapshot on each node, and saves its time in `cutoffs`, so that later commits can be ignored. The time is
-- taken from a commit instead of the system clock, because pgEdge's commit timestamps follow the fastest clock of
-- all nodes.
CREATE FUNCTION pg_temp.take_snapshots() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_temp.open_connection(node || ' snapshot', nodes) FROM nodes;
  PERFORM pg_temp.execute(node || ' snapshot', prelude) FROM nodes, request;
  PERFORM pg_temp.execute(node || ' snapshot', 'BEGIN ISOLATION LEVEL REPEATABLE READ') FROM nodes;
  INSERT INTO cutoffs (node, id, wall_time)
  SELECT node, id, at FROM nodes, pg_temp.query(node || ' snapshot', 'SELECT clock_timestamp()') AS (at timestamptz);
  UPDATE cutoffs SET at = (
    SELECT committed_at FROM pg_temp.query(node, 'SELECT pg_current_xact_id()::xid') AS own (xid text),
      pg_temp.query(node, format('SELECT pg_xact_commit_timestamp(%L)', xid)) AS stamp (committed_at timestamptz));
  PERFORM pg_temp.execute(nodes.node, format('INSERT INTO cutoffs VALUES (%s, %L)',
    CASE cutoffs.id WHEN nodes.id THEN 0 ELSE cutoffs.id END, at)) FROM nodes, cutoffs;
  UPDATE plan_comparison.state SET read_at = (SELECT min(at) FROM cutoffs);
END $$;

-- Whether a commit, made on node `origin` at time `at`, is no newer than that node's snapshot in `cutoffs`.
CREATE FUNCTION pg_temp.is_before_cutoff(origin oid, at timestamptz) RETURNS boolean LANGUAGE sql
RETURN NOT EXISTS (SELECT FROM cutoffs WHERE id = $1 AND cutoffs.at < $2);

-- Returns the time of the first commit that any node has missed, or null. This includes valid commits that
-- Spock has discarded during this incident because its connection broke in mid-transaction.
CREATE FUNCTION pg_temp.find_first_missed_commit() RETURNS timestamptz LANGUAGE sql AS $$
  SELECT least(
    (SELECT min(at) FROM plan_comparison.evidence WHERE kind = 'written'),
    (SELECT min(after) FROM plan_comparison.losses JOIN plan_comparison.evidence USING (node, origin)
      WHERE kind = 'doubt'),
    (SELECT min(at) FROM request, nodes,
      pg_temp.query(node, format('SELECT pg_temp.find_first_needless_discard(%L)', recent_from)) AS (at timestamptz)
      WHERE NOT is_accepting)) $$;

-- Reads Spock's log of discarded transactions. Adds the rows of these transactions to the comparison:
--   - those discarded since the first missed commit, because a node that lacks a row discards every
--     transaction that updates that row
--   - those discarded during this comparison, because the table scan may have read their rows too early
CREATE FUNCTION pg_temp.read_discards() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  since timestamptz := pg_temp.find_first_missed_commit();
  condition text := format('greatest(at, discarded_at) >= %L', since);
  place record;
BEGIN
  INSERT INTO discards SELECT node, origin, at
  FROM nodes, pg_temp.query(node, 'SELECT DISTINCT origin, at FROM discards WHERE ' || condition)
    AS (origin oid, at timestamptz)
  WHERE pg_temp.is_before_cutoff(origin, at);
  FOR place IN
    SELECT node, start, name, is_unreadable
    FROM nodes, plan_comparison.state, least(since, (started->>node)::timestamptz) AS start,
      pg_temp.query(node, format(
        'SELECT DISTINCT name, is_unreadable AND %s FROM discards WHERE greatest(at, discarded_at) >= %L',
        condition, start)) AS (name text, is_unreadable boolean)
  LOOP
    IF place.is_unreadable THEN
      INSERT INTO plan_comparison.evidence (node, origin, kind, detail)
      SELECT place.node, NULL, 'doubt', 'include a schema change or a TRUNCATE'
      EXCEPT SELECT node, origin, kind, detail FROM plan_comparison.evidence;
    END IF;
    INSERT INTO plan_comparison.scans (name) SELECT name FROM tables WHERE name = place.name ON CONFLICT DO NOTHING;
    UPDATE plan_comparison.scans SET is_done = false
    WHERE name = (SELECT name FROM tables WHERE name = place.name AND NOT has_key);
    CONTINUE WHEN NOT EXISTS (SELECT FROM scans WHERE name = place.name AND has_key);
    PERFORM pg_temp.set_current_table(place.name);
    WITH keys AS (
        SELECT * FROM pg_temp.query(place.node, format('SELECT key, origin, at, copies FROM pg_temp.list_discarded_keys(%L, %L)',
          place.name, place.start)) AS (key text, origin oid, at timestamptz, copies int)
        WHERE pg_temp.is_before_cutoff(origin, at)),
      added AS (INSERT INTO plan_comparison.candidates SELECT place.name, key FROM keys ON CONFLICT DO NOTHING)
    INSERT INTO discarded_deletes
    SELECT place.name, key, node, at FROM keys JOIN discards USING (origin, at)
    WHERE copies = 0 AND node = place.node;
  END LOOP;
END $$;

-- Sends some of an application table's row keys to a node, which stores them in its temporary table `staged`.
CREATE FUNCTION pg_temp.stage_keys(connection text, source regclass, wanted text) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.stage(connection, format(
    'SELECT key, NULL AS old_row, NULL AS new_row, 1 AS copies, NULL AS xid FROM %s WHERE name = %L',
    source, wanted)) $$;

-- Reads from node `n` the rows of table `wanted` that seemed to differ, and stores them in `readings`.
CREATE FUNCTION pg_temp.read_differing_rows(wanted text, n nodes, connection text, is_later boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE needs_stored_key boolean := NOT is_later AND EXISTS (
  SELECT FROM plan_comparison.evidence WHERE (node, kind, name) = (n.node, 'deleted', wanted));
BEGIN
  PERFORM pg_temp.stage_keys(connection, 'plan_comparison.candidates', wanted);
  INSERT INTO readings
  SELECT wanted, n.node, is_later, key, hash, xid, CASE origin WHEN 0 THEN n.id ELSE origin END,
    coalesce(at, '-infinity'), is_shared, copies, row_json, stored_key
  FROM pg_temp.query(connection, format($sql$
    SELECT key, v.hash, xid, origin, at, v.is_shared, copies, v.row_json,
      CASE WHEN %L THEN pg_temp.encode_live_row_key(t, tid) END
    FROM pg_temp.get_table(%2$L) AS t, pg_temp.read_row_versions(%2$L, %3$L) AS v $sql$,
    needs_stored_key, wanted, NOT is_later))
    AS (key text, hash bigint, xid bigint, origin oid, at timestamptz, is_shared boolean, copies bigint,
      row_json jsonb, stored_key text);
END $$;

-- Stops tracking the rows that seemed to differ, but are equal on all nodes now that replication has caught up.
-- That applies to most such rows in a busy table, and to all rows that have been repaired.
CREATE FUNCTION pg_temp.drop_equal_keys(wanted text) RETURNS void LANGUAGE sql AS $$
  WITH equal AS (
      SELECT key FROM readings WHERE name = wanted GROUP BY key
      HAVING count(*) = (SELECT count(*) FROM nodes) AND min(hash) = max(hash)),
    dropped AS (DELETE FROM plan_comparison.candidates WHERE name = wanted AND key IN (TABLE equal))
  DELETE FROM readings WHERE name = wanted AND key IN (TABLE equal) $$;

-- Reads every node's version of the rows that seemed to differ, before and after replication has caught up. A table
-- without a key is read only once, because its rows are never updated. For such a table, all nodes count the rows
-- that were committed before the same point in time.
CREATE FUNCTION pg_temp.reread_differing_rows() RETURNS void LANGUAGE plpgsql AS $$
DECLARE scan scans;
BEGIN
  PERFORM pg_temp.set_current_table(NULL);
  PERFORM pg_temp.take_snapshots();
  PERFORM pg_temp.catch_up();
  PERFORM pg_temp.read_discards();
  FOR scan IN SELECT * FROM scans WHERE has_key AND name IN (SELECT name FROM plan_comparison.candidates) LOOP
    PERFORM pg_temp.set_current_table(scan.name);
    PERFORM pg_temp.read_differing_rows(scan.name, nodes, node, true) FROM nodes;
    PERFORM pg_temp.drop_equal_keys(scan.name) WHERE NOT scan.has_deltas; -- see watch_busy_rows
    PERFORM pg_temp.read_differing_rows(scan.name, nodes, node || ' snapshot', false) FROM nodes;
    PERFORM pg_temp.perform(node || ' snapshot', format('pg_temp.require_not_rewritten(%L)', scan.name)) FROM nodes;
  END LOOP;
  PERFORM pg_temp.execute(node || ' snapshot', 'ROLLBACK') FROM nodes;
  FOR scan IN
    SELECT * FROM scans
    WHERE NOT has_key AND (NOT is_done OR name IN (SELECT DISTINCT name FROM plan_comparison.candidates))
  LOOP
    PERFORM pg_temp.set_current_table(scan.name);
    DELETE FROM plan_comparison.candidates WHERE name = scan.name;
    PERFORM pg_temp.compare_key_range(scan.name, '{}', scan.size);
    PERFORM pg_temp.read_differing_rows(scan.name, nodes, node, false) FROM nodes
    WHERE EXISTS (SELECT FROM plan_comparison.candidates WHERE name = scan.name);
    UPDATE plan_comparison.scans SET is_done = true WHERE name = scan.name;
  END LOOP;
  PERFORM pg_temp.set_current_table(NULL);
  ANALYZE readings (name, node, is_later, key, origin, at, stored_key), discards;
END $$;
