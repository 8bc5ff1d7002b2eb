-- Each row that seems to differ between nodes is read twice. A row is "busy" if it was written in between. Its two
-- readings then prove nothing, and assuming that the nodes agree could hide a lost write. So a busy row is read again
-- on all nodes at once, until the nodes agree or the time is up.
--
-- Defines `watch_busy_rows`. The rows that it leaves in `busy` differ, or could not be compared.
-- Writes: temporary tables
CREATE TEMP TABLE busy (name text COLLATE "C", key text COLLATE "C", mismatches int DEFAULT 0);
CREATE TEMP TABLE samples (name text COLLATE "C", key text COLLATE "C", hash bigint, at timestamptz);

-- Keep reading a row until it has differed three times, because one mismatch may be a delete still in flight.
CREATE TEMP VIEW watched AS SELECT * FROM busy WHERE mismatches < 3;

-- Reads the frequently written rows on all nodes at the same moment, and stores their hashes in `samples`. Returns
-- a cutoff time: every earlier commit had reached all nodes when the rows were read.
CREATE FUNCTION pg_temp.sample_busy_rows() RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE connections text[] := array_agg(node || ' snapshot') FROM nodes; connection text; snapshots jsonb; wanted text;
BEGIN
  DELETE FROM samples;
  PERFORM pg_temp.execute(c, 'BEGIN ISOLATION LEVEL REPEATABLE READ') FROM unnest(connections) AS c;
  PERFORM pg_temp.send(c, 'SELECT pg_current_snapshot()') FROM unnest(connections) AS c;
  SELECT jsonb_object_agg(c, snapshot) INTO snapshots
  FROM unnest(connections) AS c, pg_temp.receive(c) AS (snapshot text);
  PERFORM FROM unnest(connections) AS c, pg_temp.receive(c) AS (snapshot text); -- dblink needs a final, empty read
  FOR wanted, connection IN SELECT DISTINCT name, unnest(connections) FROM watched LOOP
    PERFORM pg_temp.set_current_table(wanted);
    PERFORM pg_temp.stage_keys(connection, 'watched', wanted);
    INSERT INTO samples SELECT wanted, * FROM pg_temp.query(connection, format(
      'SELECT key, hash, at FROM pg_temp.read_row_versions(%L, false)', wanted))
      AS (key text, hash bigint, at timestamptz);
    PERFORM pg_temp.perform(connection, format('pg_temp.require_not_rewritten(%L)', wanted));
  END LOOP;
  PERFORM pg_temp.set_current_table(NULL);
  PERFORM pg_temp.execute(c, 'ROLLBACK') FROM unnest(connections) AS c;
  PERFORM pg_temp.catch_up();
  RETURN coalesce(min(at), 'infinity') FROM unnest(connections) AS c,
    pg_temp.query(c, format('SELECT pg_temp.find_earliest_unseen_commit(%L)', snapshots->>c)) AS (at timestamptz);
END $$;

-- Lists the keys of the rows that differed, but have since been overwritten on every node. Such rows are
-- equal again. That holds only if an update replicates the whole row, so other tables are left out.
CREATE FUNCTION pg_temp.list_overwritten_keys() RETURNS TABLE (name text, key text) LANGUAGE sql AS $$
  SELECT name, key FROM readings JOIN tables USING (name) WHERE has_whole_updates GROUP BY name, key
  HAVING count(*) FILTER (WHERE is_later) = (SELECT count(*) FROM nodes)
    AND min(at) FILTER (WHERE is_later) > max(at) FILTER (WHERE NOT is_later) $$;

-- Rereads the rows that applications keep writing, until they are equal on all nodes or 15 s have passed. A row
-- with delta-apply columns counts as equal only if no change to it was in flight. Otherwise a wrong balance could
-- look right, just because an amount of the same size has yet to arrive.
CREATE FUNCTION pg_temp.watch_busy_rows() RETURNS void LANGUAGE plpgsql AS $$
DECLARE deadline timestamptz := clock_timestamp() + interval '15 s'; horizon timestamptz;
BEGIN
  INSERT INTO busy (name, key) SELECT name, key FROM states WHERE NOT is_unmoved
  EXCEPT SELECT name, key FROM plan_comparison.changes
  EXCEPT SELECT * FROM pg_temp.list_overwritten_keys();
  WHILE EXISTS (TABLE watched) AND clock_timestamp() < deadline LOOP
    horizon := pg_temp.sample_busy_rows();
    WITH results AS (
        SELECT name, key, coalesce(max(at) < horizon, true) AS is_at_rest, every(has_deltas) AS has_deltas,
          count(hash) = 0 OR count(hash) = (SELECT count(*) FROM nodes) AND min(hash) = max(hash) AS is_equal
        FROM watched JOIN tables USING (name) LEFT JOIN samples USING (name, key) GROUP BY name, key),
      cleared AS (
        DELETE FROM busy WHERE (name, key) IN (
          SELECT name, key FROM results WHERE is_equal AND (is_at_rest OR NOT has_deltas)))
    UPDATE busy SET mismatches = mismatches + 1
    WHERE (name, key) IN (SELECT name, key FROM results WHERE is_at_rest AND NOT is_equal);
  END LOOP;
END $$;
