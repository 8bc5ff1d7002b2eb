-- Lists the "questions": the tables for which the operator must decide which node has the right rows. There are two
-- kinds:
-- - Rows differ, and no missed commit explains why. Only the application's owner knows the right version.
-- - Every node may lack commits that wrote to the table. Its rows can then be equal on all nodes and still be wrong.
--
-- Defines `list_questions`.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP TABLE unexplained (name text COLLATE "C", key text COLLATE "C", rows bigint, is_busy boolean);
CREATE INDEX ON unexplained (name, key);
-- The tables on which the operator must decide, one per row. `obstacle` says why a table could not be
-- compared. `busy` counts the table's rows that applications keep writing. `unseen` counts those busy rows
-- in which no difference was ever found.
CREATE TEMP TABLE questions (name text COLLATE "C" PRIMARY KEY, rows bigint, obstacle text, is_blocking boolean,
  is_expected boolean, answer text, reason text, busy bigint, unseen bigint, lookup text, has_deltas boolean,
  needs_pause boolean, may_be_intended boolean DEFAULT false);

-- Fills the table `unexplained` with the keys of the differing rows that have no proposed repair. Also removes the
-- keys of equal rows from the table `candidates`, so that those rows are not read again.
CREATE FUNCTION pg_temp.find_unexplained_rows() RETURNS void LANGUAGE sql AS $$
  INSERT INTO unexplained
  SELECT name, key, greatest(max(copies) - min(copies), 1), false FROM states
  WHERE NOT EXISTS (SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key) = (states.name, states.key))
  GROUP BY name, key HAVING every(is_unmoved) AND (min(copies) < max(copies) OR min(hash) <> max(hash))
  UNION ALL SELECT name, key, 1, true FROM busy;
  ANALYZE unexplained;
  TRUNCATE plan_comparison.candidates;
  INSERT INTO plan_comparison.candidates
  SELECT name, key FROM unexplained UNION SELECT name, key FROM plan_comparison.changes $$;

-- Lists the tables in which a row differs because Spock has discarded a change to it. Such a difference is an
-- error, even in a table that may otherwise differ between nodes on purpose.
CREATE FUNCTION pg_temp.list_tables_with_discarded_changes() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE scan scans;
BEGIN
  RETURN QUERY WITH commits AS MATERIALIZED (
      SELECT DISTINCT origin, at
      FROM nodes, pg_temp.query(node, 'SELECT DISTINCT origin, at FROM discards') AS (origin oid, at timestamptz))
    SELECT DISTINCT name FROM unexplained JOIN readings USING (name, key) JOIN commits USING (origin, at);
  FOR scan IN SELECT * FROM scans WHERE has_key AND NOT is_strict AND name IN (SELECT name FROM unexplained) LOOP
    PERFORM pg_temp.set_current_table(scan.name);
    RETURN QUERY WITH deletes AS MATERIALIZED (
        SELECT node, key COLLATE "C" FROM nodes, pg_temp.query(node, format(
          'SELECT key FROM pg_temp.list_discarded_keys(%L, %L) WHERE copies = 0', scan.name, '-infinity'))
          AS (key text))
      SELECT DISTINCT name FROM unexplained JOIN readings USING (name, key) JOIN deletes USING (node, key)
      WHERE name = scan.name;
  END LOOP;
  PERFORM pg_temp.set_current_table(NULL);
END $$;

-- The tables that may be wrong on every node, because no node is known to have every commit.
CREATE TEMP VIEW disputed AS
SELECT name FROM scans
WHERE NOT EXISTS (TABLE complete_node) AND (
  name IN (SELECT name FROM missed_commits, request WHERE is_new OR accepted->name IS NULL)
  OR has_deltas AND EXISTS (SELECT FROM plan_comparison.evidence WHERE kind = 'doubt'));

-- Fills `questions` with the tables on which the operator must decide, and sets two flags for each table:
--   is_blocking   missed commits may have written to the table. The whole repair then waits for the
--                 decision, because it could otherwise apply only part of a commit
--   is_expected   the table needs no decision after all. Its rows may differ by design, and Spock has
--                 discarded no change to them
CREATE FUNCTION pg_temp.list_questions() RETURNS void LANGUAGE sql AS $$
  WITH doubts AS (SELECT node FROM plan_comparison.evidence WHERE kind = 'doubt'),
    written AS (
      SELECT name FROM plan_comparison.evidence WHERE kind = 'written'
      UNION SELECT name FROM missed_commits
      WHERE is_new AND name IS NOT NULL AND node IN (SELECT node FROM discards)),
    suspects AS (
      TABLE disputed
      UNION SELECT name FROM unexplained WHERE EXISTS (TABLE doubts)
      UNION SELECT name FROM unexplained JOIN missed_writes USING (name, key)
      WHERE node IN (SELECT node FROM missed_commits) AND (NOT is_busy OR name IN (SELECT name FROM withheld))
      -- Suspect these tables even if a later commit has updated the differing row. The row can still depend
      -- on a missed write, through a delta-apply sum or a large value that the update left unchanged.
      UNION SELECT name FROM written JOIN tables USING (name) WHERE has_deltas
      UNION SELECT name FROM unexplained JOIN states USING (name, key) WHERE name IN (TABLE written)
      GROUP BY name, key, origin, at HAVING min(hash) <> max(hash))
  INSERT INTO questions
  SELECT name, sum(rows), NULL, name IN (TABLE suspects),
    NOT is_strict AND NOT has_deltas AND name NOT IN (TABLE suspects)
      AND name NOT IN (SELECT pg_temp.list_tables_with_discarded_changes())
  FROM (SELECT name, rows FROM unexplained UNION ALL SELECT name, 0 FROM disputed) AS asked
  JOIN tables USING (name) GROUP BY name, is_strict, has_deltas
  UNION ALL
  SELECT name, 0, format('%s cannot be compared, because %s', name,
      CASE WHEN is_alike THEN error
        WHEN name IN (TABLE split_tables) THEN 'the nodes subscribe to different parts of it'
        ELSE 'its columns or replication sets differ between the nodes' END),
    is_touched OR is_alike AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL),
    NOT is_touched AND is_alike IS NOT TRUE
  FROM plan_comparison.scans LEFT JOIN tables USING (name),
    CAST(EXISTS (TABLE doubts) OR name IN (TABLE written) AS boolean) AS is_touched
  WHERE CASE WHEN is_alike IS NOT NULL THEN NOT is_alike OR failures >= 3
    ELSE is_touched AND EXISTS (SELECT FROM nodes, pg_temp.query(node, format('SELECT to_regclass(%L)', name)) AS (found text)
      WHERE found IS NOT NULL) END
  UNION ALL
  SELECT 'the schema', 0, 'the schemas differ, and the missed rows may depend on that', true, false FROM request
  WHERE has_other_schema AND EXISTS (TABLE doubts) AND EXISTS (TABLE plan_comparison.changes);

  UPDATE questions SET answer = 'leave it' FROM request WHERE is_accepting $$;

-- The tables that share a foreign key with an undecided table (one that awaits the operator's decision).
-- Repairing only one side could violate the foreign key, so these tables are compared too. The operator is
-- asked about all of their differences, even accepted or possibly intended ones.
CREATE TEMP VIEW tied AS
SELECT name FROM tables WHERE root IN (
  SELECT other FROM questions JOIN tables USING (name) JOIN links USING (root)
  WHERE rows > 0 AND answer IS NULL AND NOT is_expected);

-- Reopens the question for each differing table that shares a foreign key with an undecided table. Repeats
-- until nothing changes, because each reopened table is now undecided too.
CREATE FUNCTION pg_temp.ask_about_linked_tables() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  LOOP
    UPDATE questions SET may_be_intended = is_expected, is_expected = false, answer = NULL
    WHERE rows > 0 AND (is_expected OR answer IS NOT NULL) AND name IN (TABLE tied);
    EXIT WHEN NOT FOUND;
  END LOOP;
END $$;

-- Returns a query with which the operator can look at the rows that have these keys.
CREATE FUNCTION pg_temp.build_row_lookup(wanted text, keys text[]) RETURNS text LANGUAGE sql AS $$
  SELECT text FROM tables, pg_temp.query(largest, format('SELECT pg_temp.build_lookup_query(%L, %L)', wanted, keys))
    AS (text text)
  WHERE name = wanted $$;

-- For each table on which the operator must decide, records why a decision is needed, and a query that shows the
-- differing rows. If no row is known to differ, or the table cannot be compared, that query shows any five rows.
CREATE FUNCTION pg_temp.explain_questions() RETURNS void LANGUAGE sql AS $$
  UPDATE questions AS q SET busy = counts.busy, unseen = counts.unseen, has_deltas = tables.has_deltas,
    reason = CASE WHEN q.name IN (TABLE disputed) THEN 'the right value may be on neither node'
      WHEN may_be_intended THEN 'that may be intended, but a foreign key ties it to another undecided table'
      WHEN is_blocking THEN withheld.reason ELSE caveat END,
    lookup = CASE WHEN rows > 0 THEN
      pg_temp.build_row_lookup(q.name,
        ARRAY(SELECT key FROM unexplained WHERE name = q.name ORDER BY key LIMIT 5)) END
  FROM tables LEFT JOIN withheld USING (name)
  LEFT JOIN (SELECT name, count(*) AS busy, count(*) FILTER (WHERE mismatches = 0) AS unseen FROM busy GROUP BY 1)
    AS counts USING (name)
  WHERE tables.name = q.name AND obstacle IS NULL;
  UPDATE questions SET lookup = format('SELECT * FROM ONLY %s LIMIT 5;', name) WHERE rows = 0 AND name <> 'the schema' $$;

-- The nodes that the script can suggest for a rebuild. `rows` counts the rows that rebuilding a node would
-- lose. The view lists the nodes that have missed commits. Only if there are none does it list the nodes
-- that have discarded transactions, because such a node may have the last copy of the missed commits.
CREATE TEMP VIEW lagging AS
WITH behind AS (SELECT node FROM plan_comparison.evidence WHERE origin IS NOT NULL),
  versions AS (
    SELECT name, key, (array_agg(node ORDER BY copies DESC))[1] AS node,
      max(copies) - coalesce((array_agg(copies ORDER BY copies DESC))[2], 0) AS surplus
    FROM states WHERE hash IS NOT NULL AND (name, key) IN (
      SELECT name, key FROM unexplained UNION SELECT name, key FROM plan_comparison.changes)
    GROUP BY name, key, hash),
  own AS (
    SELECT * FROM versions AS v WHERE surplus > 0 AND NOT EXISTS (
      SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key, c.node) = (v.name, v.key, v.node)))
SELECT node, coalesce(sum(surplus), 0) AS rows, array_remove(array_agg(DISTINCT name), NULL) AS tables
FROM (TABLE behind UNION SELECT node FROM discards WHERE NOT EXISTS (TABLE behind)) AS candidates
LEFT JOIN own USING (node) GROUP BY node;
