-- The operator approves a plan minutes after reading it, and the rows are read again in between. An approval must not
-- cover more than what was shown. So each choice has a list of the changes that it allows, its "terms". The choice's ID
-- is a hash of those terms, and approving the ID approves exactly those terms. If the rows have changed meanwhile, the
-- ID matches no choice, and the script asks again.
--
-- A choice has a `subject` and an `answer`:
--   'the proposal'   'apply'                    the first choice: the changes of prove-changes.sql
--   a table          a node, or 'leave it'      that node is right, or the difference stays
--
-- A term allows one `kind` of change (insert, update or delete) to a table on a node, using the rows of a source node.
-- It identifies the row by its `key`, and also by the `xid` of the version to be replaced, unless applications keep
-- writing that row. If the set of differing rows itself keeps changing, the ID would change before the operator could
-- type it. Such a choice `is_open_ended`: its terms have no key, so they cover any row, but no other kind of change,
-- table, node or source.
--
-- Defines `offer_choices` and `take_answers`.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP TABLE choices (subject text COLLATE "C", answer text, is_open_ended boolean, is_blocking boolean,
  counts jsonb DEFAULT '[]', id text);
CREATE INDEX ON choices (subject);
CREATE TEMP TABLE terms (subject text COLLATE "C", answer text, node text, name text COLLATE "C", source text,
  kind text, key text COLLATE "C", xid bigint, copies bigint);
-- A joint choice gives the same answer for all undecided tables. `members` are the IDs of the single choices.
CREATE TEMP TABLE joint_choices (answer text, id text, members text[]);

-- What each node would have to change if `source` is right. Some changes are not possible until the writes
-- pause: replacing a row that is being written, and copying a delta-apply value that is being written.
CREATE TEMP VIEW alternatives AS
SELECT source.node AS source, own.node, own.name, own.key, change.*, is_busy OR has_deltas AS keeps_changing,
  NOT is_busy OR own.is_unmoved AND source.is_still_there AND NOT has_deltas AS is_possible
FROM unexplained JOIN tables USING (name)
JOIN states AS own USING (name, key) JOIN states AS source USING (name, key),
  pg_temp.follow(own, source) AS change;

CREATE FUNCTION pg_temp.count_changes(inserts numeric, deletes numeric, total numeric) RETURNS jsonb LANGUAGE sql
RETURN jsonb_build_object('inserts', coalesce(inserts, 0), 'deletes', coalesce(deletes, 0),
  'updates', total - coalesce(inserts, 0) - coalesce(deletes, 0));

-- Hashes the description of a choice into an ID, skipping the IDs that are used up: see approvals.sh.
CREATE FUNCTION pg_temp.make_id(description text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE hash text := database || ' ' || description FROM request;
BEGIN
  LOOP
    hash := encode(sha256(textsend(hash || E'\n')), 'hex');
    EXIT WHEN left(hash, 8) <> ALL (used) FROM request;
  END LOOP;
  RETURN left(hash, 8);
END $$;

-- Offers the proposed changes as one choice. A node that lacks a row discards each further transaction that
-- updates that row, so more rows go missing until the repair. The terms for missed rows are therefore
-- open-ended, whereas the terms for a new copy that is open to clients name each row.
CREATE FUNCTION pg_temp.offer_first_choice() RETURNS void LANGUAGE sql AS $$
  INSERT INTO terms
  SELECT DISTINCT subject, 'apply', node, name, source, pg_temp.classify_change(old_row, new_row), exact.*
  FROM plan_comparison.changes JOIN nodes USING (node)
  LEFT JOIN LATERAL (SELECT key, xid, copies WHERE copy_of IS NOT NULL) AS exact ON true
  WHERE node NOT IN (SELECT node FROM pg_temp.list_closed_copies());
  INSERT INTO choices SELECT subject, answer, bool_or(key IS NULL), true FROM terms GROUP BY 1, 2 $$;

-- Offers the choices for each undecided table: take one node's rows, or leave the difference. Delta-apply
-- values keep changing while the operator decides, so choosing a node without gaps allows updates of any such
-- row.
CREATE FUNCTION pg_temp.offer_table_choices() RETURNS void LANGUAGE sql AS $$
  INSERT INTO choices
  SELECT name, offered.answer, has_deltas IS TRUE AND offered.answer NOT IN (SELECT node FROM gaps), is_blocking
  FROM questions, (
    SELECT node FROM nodes, request WHERE copy_of IS NULL OR node = source UNION ALL SELECT 'leave it') AS offered (answer)
  WHERE rows > 0 OR offered.answer = 'leave it';

  INSERT INTO terms
  SELECT subject, answer, node, name, source, pg_temp.classify_change(old_row, new_row), key,
    CASE WHEN NOT keeps_changing THEN xid END, copies
  FROM choices JOIN alternatives ON (name, source) = (subject, answer);
  UPDATE choices SET counts = by_choice.counts FROM (
    SELECT subject, answer, jsonb_agg(counts ORDER BY node) AS counts FROM (
      SELECT subject, answer, node, jsonb_build_object('node', node) || pg_temp.count_changes(
        sum(copies) FILTER (WHERE kind = 'insert'), sum(copies) FILTER (WHERE kind = 'delete'), sum(copies)) AS counts
      FROM terms WHERE subject = name GROUP BY 1, 2, 3) AS by_node
    GROUP BY 1, 2) AS by_choice
  WHERE (by_choice.subject, by_choice.answer) = (choices.subject, choices.answer);

  DELETE FROM terms
  WHERE kind = 'update' AND subject = name
    AND (subject, answer) IN (SELECT subject, answer FROM choices WHERE is_open_ended);
  INSERT INTO terms SELECT subject, answer, node, subject, answer, 'update' FROM choices JOIN nodes ON node <> answer
  WHERE is_open_ended AND answer IN (SELECT node FROM nodes);

  -- The choice to leave a table changes no row. Its only term has a summary of the difference in place of a
  -- key, so that the approval does not extend to another difference.
  INSERT INTO terms (subject, answer, key)
  SELECT subject, choices.answer,
    CASE WHEN is_open_ended THEN (rows = 0)::text ELSE ROW(rows, obstacle, keys)::text END
  FROM choices JOIN questions ON name = subject
  LEFT JOIN (SELECT name, sum(hashtextextended(key, 0)) AS keys FROM unexplained WHERE NOT is_busy GROUP BY 1)
    AS differing USING (name)
  WHERE choices.answer = 'leave it' $$;

-- Builds all choices and their IDs. Open-ended terms do not name their rows, so the hash also includes the
-- circumstances: which nodes are incomplete and, for a choice about missed commits, which commits those are.
CREATE FUNCTION pg_temp.offer_choices() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.offer_first_choice();
  SELECT pg_temp.offer_table_choices();
  ANALYZE terms (subject, answer);
  UPDATE choices SET id = pg_temp.make_id(ROW(choices.subject, choices.answer, summary.terms,
    CASE WHEN is_blocking OR is_open_ended THEN ARRAY(SELECT DISTINCT node FROM gaps ORDER BY 1) END,
    CASE WHEN is_blocking THEN ROW(losses, nullif(checked, '{}')) END)::text)
  FROM request, (
    SELECT subject, answer, sum(hashtextextended(terms::text, 0)) AS terms
    FROM choices LEFT JOIN terms USING (subject, answer) GROUP BY 1, 2) AS summary
  WHERE (summary.subject, summary.answer) = (choices.subject, choices.answer);

  INSERT INTO joint_choices
  SELECT offered.answer, pg_temp.make_id(string_agg(id, ',' ORDER BY name)), array_agg(id)
  FROM (SELECT DISTINCT answer FROM choices WHERE subject <> 'the proposal') AS offered,
    choices JOIN questions ON name = subject
  WHERE questions.answer IS NULL AND NOT is_expected AND obstacle IS NULL
    AND (choices.answer = offered.answer OR rows = 0)
  GROUP BY 1 HAVING count(*) > 1 AND (offered.answer = 'leave it' OR sum(rows) > 0) $$;

-- The choices that the operator's options select, each with the ID that was given, if any. A table's own ID
-- overrides a joint ID, which overrides --source-of-truth. Two different answers of the same rank contradict
-- each other, so both are ignored.
CREATE TEMP VIEW taken AS
SELECT DISTINCT ON (subject) subject, min(answer) AS answer, min(id) AS id FROM (
  SELECT subject, answer, id, 1 AS rank FROM choices, request WHERE id = ANY (approved)
  UNION ALL
  SELECT subject, choices.answer, joint.id, 2 FROM request, joint_choices AS joint, unnest(members) AS member
  JOIN choices ON choices.id = member WHERE joint.id = ANY (approved)
  UNION ALL
  SELECT subject, choices.answer, NULL, 3 FROM request, choices LEFT JOIN questions ON name = subject
  WHERE source <> '' AND (subject = 'the proposal'
    OR (choices.answer = source OR rows = 0) AND obstacle IS NULL AND NOT is_expected AND NOT may_be_intended)
) AS given
GROUP BY subject, rank HAVING count(DISTINCT answer) = 1 ORDER BY subject, rank;

-- Saves the approved terms until this run of the script ends. A repair can take several rounds, and the
-- remainder of a choice gets a new ID in each round, which the operator should not have to approve again.
-- Open-ended terms are revoked if their source turns out to be incomplete. --source-of-truth needs no ID, so
-- its choices are selected again in each round.
CREATE FUNCTION pg_temp.record_approvals() RETURNS void LANGUAGE sql AS $$
  DELETE FROM plan_comparison.approvals
  WHERE run <> (SELECT run FROM request) OR id IS NULL OR key IS NULL AND source IN (SELECT node FROM gaps);
  INSERT INTO plan_comparison.approvals
  SELECT run, id, subject, answer, node, name, terms.source, kind, key, xid, copies
  FROM request, taken LEFT JOIN terms USING (subject, answer)
  WHERE NOT EXISTS (
    SELECT FROM (SELECT DISTINCT subject, answer, id FROM plan_comparison.approvals) AS earlier
    WHERE earlier.subject = taken.subject AND (earlier.id = taken.id OR earlier.answer <> taken.answer));
  ANALYZE plan_comparison.approvals $$;

-- Applies the operator's approvals to the questions, and plans the changes that follow from those answers.
CREATE FUNCTION pg_temp.take_answers() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.record_approvals();
  UPDATE questions SET answer = approved.answer FROM (
    SELECT subject, answer FROM plan_comparison.approvals JOIN choices USING (subject, answer) WHERE answer <> 'leave it'
    UNION SELECT subject, answer FROM plan_comparison.approvals JOIN terms USING (subject, answer, key)
    WHERE answer = 'leave it') AS approved
  WHERE subject = name;
  DELETE FROM questions WHERE rows = 0 AND obstacle IS NULL
    AND (answer IS NOT NULL OR name IN (SELECT DISTINCT subject FROM plan_comparison.approvals));

  INSERT INTO plan_comparison.changes
  SELECT node, name, key, old_row, new_row, copies, xid, format('approved: %s is right', source), source, name
  FROM questions JOIN alternatives USING (name) WHERE source = answer AND is_possible;
  ANALYZE plan_comparison.changes (subject, key);

  -- If an earlier round's answer now needs a change that its terms do not cover, the table is a question again.
  WITH reopened AS (
    UPDATE questions SET answer = NULL WHERE name IN (SELECT subject FROM pg_temp.find_unapproved()) RETURNING name)
  DELETE FROM plan_comparison.changes WHERE subject IN (TABLE reopened);

  -- Ask for a pause in writes where rows keep changing, if the operator has chosen a node or if a new copy
  -- cannot be opened until those rows are verified. Other changes are applied first, because they may make the
  -- pause unnecessary, except for a table with delta-apply columns.
  UPDATE questions AS q SET needs_pause = true FROM tables, request
  WHERE tables.name = q.name AND busy > 0 AND (q.has_deltas OR NOT EXISTS (TABLE plan_comparison.changes))
    AND CASE WHEN answer IS NOT NULL THEN answer <> 'leave it'
      ELSE is_strict AND accepted->q.name IS NULL AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL) END $$;

-- The choice for the proposed changes, with a query that shows five rows of each table. Rows to be deleted are
-- shown first, because a delete loses the most data.
CREATE TEMP VIEW proposal AS
SELECT id, is_open_ended, 'the proposal' NOT IN (SELECT subject FROM pg_temp.find_unapproved()) AS is_approved,
  ARRAY(SELECT DISTINCT node FROM terms WHERE subject = 'the proposal' AND key IS NOT NULL ORDER BY 1) AS open_copies,
  ARRAY(
    SELECT pg_temp.describe_rows(name, array_agg(key ORDER BY place)) FROM (
      SELECT name, key, row_number() OVER (PARTITION BY name ORDER BY bool_or(new_row IS NULL) DESC, key) AS place
      FROM plan_comparison.changes WHERE subject = 'the proposal' GROUP BY name, key) AS ranked
    WHERE place <= 5 GROUP BY name ORDER BY name) AS lookups
FROM choices WHERE subject = 'the proposal';
