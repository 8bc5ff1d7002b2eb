-- Defines `offer_choices` and `take_answers`. The operator can leave a table as it is, or name the node that is right,
-- and can do so for all tables at once. The id of a choice depends on its counts, so it approves only what was shown.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP TABLE choices (name text COLLATE "C", source text, counts jsonb, is_open_ended boolean, id text);
CREATE INDEX ON choices (name);
CREATE TEMP TABLE joint_choices (source text, id text, members text[]);

-- A row that is being written cannot be replaced, and a balance that is being written cannot be copied.
CREATE TEMP VIEW proposals AS
SELECT source.node AS source, own.node, own.name, own.key, change.*,
  NOT is_busy OR own.is_unmoved AND source.is_still_there AND NOT has_deltas AS is_possible
FROM unexplained JOIN tables USING (name)
JOIN states AS own USING (name, key) JOIN states AS source USING (name, key),
  pg_temp.follow(own, source) AS change;

CREATE FUNCTION pg_temp.count_changes(inserts numeric, deletes numeric, total numeric) RETURNS jsonb LANGUAGE sql
RETURN jsonb_build_object('inserts', coalesce(inserts, 0), 'deletes', coalesce(deletes, 0),
  'updates', total - coalesce(inserts, 0) - coalesce(deletes, 0));

CREATE FUNCTION pg_temp.make_id(subject text) RETURNS text LANGUAGE sql
RETURN left(encode(sha256(textsend(subject)), 'hex'), 8);

-- Balances are approved while they are still being written, so the choice of a complete node `is_open_ended`:
-- its id leaves out the number of updates, and expires when another node turns out incomplete or the hold ends.
CREATE FUNCTION pg_temp.offer_choices() RETURNS void LANGUAGE sql AS $$
  WITH by_node AS (
      SELECT name, source, node, pg_temp.count_changes(sum(copies) FILTER (WHERE old_row IS NULL),
        sum(copies) FILTER (WHERE new_row IS NULL), sum(copies)) || jsonb_build_object('node', node) AS counts
      FROM proposals GROUP BY 1, 2, 3),
    by_source AS (
      SELECT name, source, jsonb_agg(counts ORDER BY node) AS counts, jsonb_agg(counts - 'updates' ORDER BY node)
        FILTER (WHERE NOT counts @> '{"inserts": 0, "deletes": 0}') AS other_counts
      FROM by_node GROUP BY 1, 2),
    sources (source) AS (SELECT node FROM nodes WHERE copy_of IS NULL UNION ALL SELECT NULL)
  INSERT INTO choices
  SELECT name, sources.source, coalesce(counts, '[]'), is_open_ended, pg_temp.make_id(CASE
    WHEN is_open_ended OR rows = 0 AND obstacle IS NULL THEN ROW(database, name, sources.source, other_counts,
      rows = 0, ARRAY(SELECT DISTINCT node FROM gaps ORDER BY 1),
      CASE WHEN is_blocking THEN nullif(checked, '{}') END)::text
    ELSE ROW(database, name, sources.source, coalesce(counts, '[]'), rows, obstacle)::text END)
  FROM request, questions CROSS JOIN sources LEFT JOIN by_source USING (name, source),
    LATERAL (SELECT has_deltas AND (sources.source IN (SELECT node FROM gaps)) IS NOT TRUE) AS kind (is_open_ended)
  WHERE rows > 0 OR sources.source IS NULL;

  INSERT INTO joint_choices
  SELECT sources.source, pg_temp.make_id(string_agg(id, ',' ORDER BY name)), array_agg(name || ' ' || id)
  FROM (SELECT DISTINCT source FROM choices) AS sources, choices JOIN questions USING (name)
  WHERE answer IS NULL AND NOT is_expected AND obstacle IS NULL
    AND (choices.source IS NOT DISTINCT FROM sources.source OR rows = 0)
  GROUP BY 1 HAVING count(*) > 1 AND (sources.source IS NULL OR sum(rows) > 0) $$;

-- The proposed changes have one id. Applications and Spock keep changing their counts, so it stands for their
-- source, their tables and the losses. It expires with a further loss, and once a comparison records it as done.
CREATE TEMP VIEW targets AS
SELECT DISTINCT format('%s on %s from %s', name, node, (TABLE complete_node)) COLLATE "C" AS name
FROM plan_comparison.changes WHERE is_proposed;

CREATE TEMP VIEW proposal AS
SELECT pg_temp.make_id(ROW(database, losses, nullif(checked, '{}'), ARRAY(TABLE targets ORDER BY 1))::text) AS id,
  source <> '' OR NOT EXISTS (TABLE targets EXCEPT SELECT name FROM plan_comparison.answers) AS is_approved
FROM request WHERE EXISTS (TABLE targets);

-- Two choices for one table contradict each other, so neither counts. A table's own choice goes before a joint one.
CREATE FUNCTION pg_temp.take_answers() RETURNS void LANGUAGE sql AS $$
  DELETE FROM plan_comparison.answers WHERE NOT approved <@ (SELECT approved FROM request);
  INSERT INTO plan_comparison.answers SELECT name, id, approved FROM targets, proposal, request
  WHERE id = ANY (approved);
  INSERT INTO plan_comparison.answers SELECT name, id, approved FROM choices, request WHERE id = ANY (approved);
  INSERT INTO plan_comparison.answers SELECT name, id, approved FROM choices, request
  WHERE name NOT IN (SELECT name FROM plan_comparison.answers)
    AND name || ' ' || id IN (SELECT unnest(members) FROM joint_choices, request WHERE id = ANY (approved));

  UPDATE questions SET answer = source FROM request
  WHERE source <> '' AND obstacle IS NULL AND NOT is_expected AND NOT may_be_intended;
  UPDATE questions SET answer = coalesce(source, 'leave it') FROM (
    SELECT name, min(source) AS source FROM choices JOIN plan_comparison.answers USING (name, id)
    GROUP BY name HAVING count(DISTINCT id) = 1) AS taken
  WHERE taken.name = questions.name;
  DELETE FROM questions WHERE rows = 0 AND obstacle IS NULL
    AND (answer IS NOT NULL OR name IN (SELECT name FROM plan_comparison.answers));

  INSERT INTO plan_comparison.changes
  SELECT node, name, key, old_row, new_row, copies, xid, format('approved: %s is right', source)
  FROM questions JOIN proposals USING (name) WHERE source = answer AND is_possible;

  -- A new copy stays closed while a busy row may be wrong on it. The other changes come first, because they may
  -- settle such a row, unless it is a balance.
  UPDATE questions AS q SET needs_pause = true FROM tables, request
  WHERE tables.name = q.name AND busy > 0 AND (q.has_deltas OR NOT EXISTS (TABLE plan_comparison.changes))
    AND CASE WHEN answer IS NOT NULL THEN answer <> 'leave it'
      ELSE is_strict AND accepted->q.name IS NULL AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL) END $$;
