-- Defines `offer_choices`. Each table whose difference nothing proves is a question for the operator, who can leave it as
-- it is, or name the node that is right. The id of a choice depends on its counts, so it approves only what was shown.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP TABLE unexplained (name text COLLATE "C", key text COLLATE "C", rows bigint, is_busy boolean);
CREATE INDEX ON unexplained (name, key);
CREATE TEMP TABLE questions (name text COLLATE "C", rows bigint, obstacle text, is_blocking boolean,
  is_expected boolean, answer text, reason text, busy bigint, unseen bigint, lookup text);
CREATE TEMP TABLE choices (name text COLLATE "C", source text, counts jsonb, id text);

-- A row that is being written cannot be replaced, and a balance that is being written cannot be copied.
CREATE TEMP VIEW proposals AS
SELECT source.node AS source, own.node, own.name, own.key, change.*
FROM unexplained JOIN tables USING (name)
JOIN states AS own USING (name, key) JOIN states AS source USING (name, key),
  pg_temp.follow(own, source) AS change
WHERE source.copy_of IS NULL AND (NOT is_busy OR own.is_unmoved AND source.is_still_there AND NOT has_deltas);

CREATE FUNCTION pg_temp.count_changes(inserts numeric, deletes numeric, total numeric) RETURNS jsonb LANGUAGE sql
RETURN jsonb_build_object('inserts', coalesce(inserts, 0), 'deletes', coalesce(deletes, 0),
  'updates', total - coalesce(inserts, 0) - coalesce(deletes, 0));

-- Of the tables that may differ on purpose, finds those with a differing row whose write or delete was discarded.
CREATE FUNCTION pg_temp.list_incomplete_tables() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE scan scans;
BEGIN
  RETURN QUERY WITH commits AS MATERIALIZED (
      SELECT DISTINCT origin, at
      FROM nodes, pg_temp.query(node, 'SELECT DISTINCT origin, at FROM discards') AS (origin oid, at timestamptz))
    SELECT DISTINCT name FROM unexplained JOIN readings USING (name, key) JOIN commits USING (origin, at);
  FOR scan IN SELECT * FROM scans WHERE has_key AND NOT is_strict AND name IN (SELECT name FROM unexplained) LOOP
    PERFORM pg_temp.turn_to(scan.name);
    RETURN QUERY WITH deletes AS MATERIALIZED (
        SELECT node, key COLLATE "C" FROM nodes, pg_temp.query(node, format(
          'SELECT key FROM pg_temp.list_discarded_keys(%L, %L) WHERE copies = 0', scan.name, '-infinity'))
          AS (key text))
      SELECT DISTINCT name FROM unexplained JOIN readings USING (name, key) JOIN deletes USING (node, key)
      WHERE name = scan.name;
  END LOOP;
  PERFORM pg_temp.turn_to(NULL);
END $$;

-- A question `is_blocking` if the missed commits may have touched its rows, because the proved changes are then
-- only a part of those commits. It `is_expected` if replication does not keep these rows equal anyway,
-- unless a node has discarded a change to one of them. A new copy stays closed while a busy row may be wrong on it.
CREATE FUNCTION pg_temp.list_questions() RETURNS void LANGUAGE sql AS $$
  ANALYZE plan_comparison.changes (name, key);
  INSERT INTO unexplained
  SELECT name, key, greatest(max(copies) - min(copies), 1), false FROM states
  WHERE NOT EXISTS (SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key) = (states.name, states.key))
  GROUP BY name, key HAVING every(is_unmoved) AND (min(copies) < max(copies) OR min(hash) <> max(hash))
  UNION ALL SELECT name, key, 1, true FROM busy;
  ANALYZE unexplained;

  -- An update leaves out the large values that it does not change, so one commit's rows may differ in those.
  WITH doubts AS (SELECT node FROM plan_comparison.evidence WHERE kind = 'doubt'),
    written AS (SELECT name FROM plan_comparison.evidence WHERE kind = 'written'),
    suspects AS (
      SELECT name FROM unexplained WHERE EXISTS (TABLE doubts)
      UNION SELECT name FROM unexplained JOIN withheld USING (name, key)
      UNION SELECT name FROM tables WHERE has_deltas AND (name IN (TABLE written) OR EXISTS (TABLE discards))
      UNION SELECT name FROM busy JOIN tables USING (name), request
      WHERE is_strict AND accepted->name IS NULL AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL)
        AND NOT EXISTS (TABLE plan_comparison.changes)
      UNION SELECT name FROM unexplained JOIN states USING (name, key) WHERE name IN (TABLE written)
      GROUP BY name, key, origin, at HAVING min(hash) <> max(hash))
  INSERT INTO questions
  SELECT name, sum(rows), NULL, name IN (TABLE suspects),
    NOT is_strict AND NOT has_deltas AND name NOT IN (TABLE suspects)
      AND name NOT IN (SELECT pg_temp.list_incomplete_tables())
  FROM unexplained JOIN tables USING (name) GROUP BY name, is_strict, has_deltas
  UNION ALL
  SELECT name, 0, format('%s cannot be compared, because %s', name,
      CASE WHEN is_alike THEN error ELSE 'its columns or replication sets differ between the nodes' END),
    is_touched OR is_alike AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL),
    NOT is_touched AND is_alike IS NOT TRUE
  FROM plan_comparison.scans LEFT JOIN tables USING (name),
    CAST(EXISTS (TABLE doubts) OR name IN (TABLE written) AS boolean) AS is_touched
  WHERE CASE WHEN is_alike IS NOT NULL THEN NOT is_alike OR failures >= 3
    ELSE is_touched AND EXISTS (SELECT FROM nodes, pg_temp.query(node, format('SELECT to_regclass(%L)', name)) AS (found text)
      WHERE found IS NOT NULL) END
  UNION ALL
  SELECT 'the schema', 0, 'the schemas differ, and the missed rows may depend on that', true, false FROM request
  WHERE has_other_schema AND EXISTS (TABLE doubts) AND EXISTS (TABLE plan_comparison.changes) $$;

CREATE FUNCTION pg_temp.explain_questions() RETURNS void LANGUAGE sql AS $$
  UPDATE questions AS q SET reason = coalesce(caveat, reasons.reason), busy = counts.busy, unseen = counts.unseen,
    lookup = (SELECT text FROM pg_temp.query(largest, format('SELECT pg_temp.describe_lookup(%L, %L)', q.name,
      ARRAY(SELECT key FROM unexplained WHERE name = q.name ORDER BY key LIMIT 5))) AS (text text))
  FROM tables
  LEFT JOIN (SELECT name, max(reason) AS reason FROM withheld JOIN unexplained USING (name, key) GROUP BY 1)
    AS reasons USING (name)
  LEFT JOIN (SELECT name, count(*) AS busy, count(*) FILTER (WHERE mismatches = 0) AS unseen FROM busy GROUP BY 1)
    AS counts USING (name)
  WHERE tables.name = q.name AND rows > 0 $$;

-- The nodes that lack commits, with the rows that a rebuild would take from them. One that has only discarded some
-- comes second, because it may have the only copy of what another has missed.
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

CREATE FUNCTION pg_temp.offer_choices() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.list_questions();
  SELECT pg_temp.explain_questions();

  INSERT INTO choices
  SELECT name, source, jsonb_agg(jsonb_build_object('node', node) || counts ORDER BY node) FROM (
    SELECT name, source, node, pg_temp.count_changes(sum(copies) FILTER (WHERE old_row IS NULL),
      sum(copies) FILTER (WHERE new_row IS NULL), sum(copies)) AS counts
    FROM proposals GROUP BY 1, 2, 3) AS counted GROUP BY 1, 2
  UNION ALL SELECT name, NULL, '[]' FROM questions;
  UPDATE choices SET id = left(encode(sha256(textsend(
    ROW(database, choices.name, choices.source, counts, rows, obstacle)::text)), 'hex'), 8)
  FROM request, questions WHERE questions.name = choices.name;

  -- Two choices for one table contradict each other, so neither counts.
  UPDATE questions SET answer = coalesce(
    (SELECT min(coalesce(c.source, 'leave it')) FROM choices AS c WHERE c.name = questions.name AND id = ANY (approved)
      HAVING count(*) = 1),
    (SELECT c.source FROM choices AS c
      WHERE (c.name, c.source) = (questions.name, request.source) AND NOT is_expected),
    CASE WHEN is_accepting OR NOT is_blocking AND rows BETWEEN 1 AND (accepted->>name)::bigint THEN 'leave it' END)
  FROM request;

  INSERT INTO plan_comparison.changes
  SELECT node, name, key, old_row, new_row, copies, format('approved: %s is right', source)
  FROM questions JOIN proposals USING (name) WHERE source = answer $$;
