-- Defines `scan_tables`, which finds the `candidates`: the keys whose rows seem to differ between nodes. It compares
-- one range of keys at a time, in a transaction of about a second on every node. It first compares checksums of groups
-- of rows ("buckets"), and then the individual rows of the buckets that differ.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP VIEW scans AS
SELECT scans.*, tables.has_key, tables.is_strict, tables.size, tables.largest, tables.has_deltas
FROM plan_comparison.scans JOIN tables USING (name) WHERE is_alike AND failures < 3;

-- Chooses the tables to compare: every table that was written to by a missed commit or a discarded
-- transaction, or that the request names. Chooses all tables on request, for a newly copied node, or if the
-- affected ones are unknown. That includes a chosen table that is gone, because it may have been renamed.
CREATE FUNCTION pg_temp.choose_tables() RETURNS void LANGUAGE sql AS $$
  INSERT INTO plan_comparison.scans (name)
  SELECT name FROM plan_comparison.evidence WHERE name IS NOT NULL
  UNION SELECT name FROM request, unnest(tables) AS name
  UNION SELECT name FROM request, nodes, pg_temp.query(node, format(
    'SELECT DISTINCT name FROM discards WHERE discarded_at > %L', coalesce(checked->>node, '-infinity'))) AS (name text)
  WHERE name IN (SELECT name FROM pg_temp.tables) ON CONFLICT DO NOTHING;

  INSERT INTO plan_comparison.scans (name) SELECT name FROM pg_temp.tables, request
  WHERE is_total OR EXISTS (SELECT FROM pg_temp.nodes WHERE copy_of IS NOT NULL)
    OR EXISTS (SELECT FROM plan_comparison.evidence WHERE kind IN ('doubt', 'anything'))
    OR EXISTS (SELECT FROM plan_comparison.scans WHERE name NOT IN (SELECT name FROM pg_temp.tables))
  ON CONFLICT DO NOTHING $$;

-- Compares one range of a table's keys across the nodes, and adds the keys whose rows differ to `candidates`. Some
-- of those may differ only because a change is still replicating.
CREATE FUNCTION pg_temp.compare_key_range(wanted text, bounds text[], rows bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
  -- If this table is already known to differ, use smaller buckets (the groups of rows that share a
  -- checksum). Smaller buckets cost more, but pay off if many rows differ.
  has_differed boolean := EXISTS (SELECT FROM plan_comparison.candidates WHERE name = wanted);
  buckets int := least(rows / CASE WHEN has_differed THEN 15 ELSE 100 END + 100, 100000);
  differing bigint[];
BEGIN
  PERFORM pg_temp.send(node, format('SELECT * FROM pg_temp.checksum_buckets(%L, %L, %s)', wanted, bounds, buckets))
  FROM nodes;
  SELECT array_agg(DISTINCT bucket) INTO differing FROM (
    SELECT bucket FROM nodes, pg_temp.receive(node) AS (bucket bigint, sum bigint)
    GROUP BY bucket, sum HAVING count(*) < (SELECT count(*) FROM nodes)) AS sums;
  PERFORM FROM nodes, pg_temp.receive(node) AS (bucket bigint, sum bigint); -- dblink needs a final, empty read
  IF differing IS NULL THEN RETURN; END IF;

  INSERT INTO plan_comparison.candidates
  SELECT wanted, key COLLATE "C" FROM nodes, pg_temp.query(node, format(
    'SELECT * FROM pg_temp.list_row_hashes(%L, %L, %s, %L)', wanted, bounds, buckets, differing))
    AS (key text, hash bigint)
  GROUP BY 2 HAVING count(*) < (SELECT count(*) FROM nodes) OR min(hash) <> max(hash) ON CONFLICT DO NOTHING;
  IF count(*) > 1000000 FROM plan_comparison.candidates WHERE name = wanted THEN
    DELETE FROM plan_comparison.candidates WHERE name = wanted;
    UPDATE plan_comparison.scans SET failures = 3, error = 'more than a million of its rows differ' WHERE name = wanted;
  END IF;
END $$;

-- Keeps track of the table that is being read, so that the error handler can name it. The table's number is
-- kept in a sequence, because the error would roll back a row or a setting.
CREATE TEMP TABLE table_numbers AS SELECT name, row_number() OVER () AS number FROM tables;
CREATE UNIQUE INDEX ON table_numbers (name);
CREATE TEMP SEQUENCE current_table MINVALUE 0;
CREATE FUNCTION pg_temp.set_current_table(wanted text) RETURNS bigint LANGUAGE sql
RETURN setval('current_table', coalesce((SELECT number FROM table_numbers WHERE name = wanted), 0));

-- Compares tables until about the `deadline`, and returns whether every table with a key has been scanned.
CREATE FUNCTION pg_temp.scan_tables(deadline timestamptz) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE scan scans; started timestamptz; next text;
BEGIN
  FOR scan IN SELECT * FROM scans WHERE has_key AND NOT is_done ORDER BY size, name LOOP
    PERFORM pg_temp.set_current_table(scan.name);
    WHILE NOT scan.is_done AND scan.failures < 3 LOOP
      started := clock_timestamp();
      SELECT key INTO next FROM pg_temp.query(scan.largest, format(
        'SELECT pg_temp.find_end_of_key_range(%L, %L, %s)', scan.name, scan.bound, scan.step)) AS (key text);
      PERFORM pg_temp.compare_key_range(scan.name, ARRAY[scan.bound, next],
        CASE WHEN next IS NULL THEN least(scan.step, scan.size) ELSE scan.step END);
      UPDATE plan_comparison.scans SET bound = next, is_done = next IS NULL, rows = rows + step,
        step = least(greatest(step / greatest(extract(epoch FROM clock_timestamp() - started), 0.25), 100), 500000)
      WHERE name = scan.name
      RETURNING bound, is_done, step, failures INTO scan.bound, scan.is_done, scan.step, scan.failures;
      IF clock_timestamp() > deadline THEN RETURN false; END IF;
    END LOOP;
  END LOOP;
  RETURN true;
END $$;
