-- Builds the repair choices that the operator can approve. An approval must cover only what the operator has seen, but
-- rows may change before the repair runs. So each choice has a list of the row changes that it allows, called its
-- "terms". Its --approve ID is a hash of that list. If other changes are needed later, the ID no longer matches, and
-- the script asks again.
--
-- A choice has a `subject` and an `answer`:
--   'the proposal'   'apply'                    make the changes that prove-changes.sql has proposed
--   a table          a node, or 'leave it'      take that node's rows, or leave the difference
--
-- A term allows one `kind` of change (insert, update or delete) to one table on one node, from one source node. It
-- names the row by its `key`. It also names the row's version by its `xid`, unless applications keep writing the row.
-- If different rows keep diverging, the ID would change before the operator could type it. The choice is then flagged
-- `is_open_ended`. Its terms have no key, so they allow the same kind of change to any row of the table.
--
-- Defines `offer_choices` and `record_operator_decisions`.
-- Writes: plan_comparison, and temporary tables
CREATE TEMP TABLE choices (subject text COLLATE "C", answer text, is_open_ended boolean, is_blocking boolean,
  counts jsonb DEFAULT '[]', id text);
CREATE INDEX ON choices (subject);
CREATE TEMP TABLE terms (subject text COLLATE "C", answer text, node text, name text COLLATE "C", source text,
  kind text, key text COLLATE "C", xid bigint, copies bigint);
-- A joint choice lets the operator give one answer, such as "n1 is right", for all undecided tables with a single
-- --approve ID. `members` has the IDs of the per-table choices that it stands for.
CREATE TEMP TABLE joint_choices (answer text, id text, members text[]);

-- Lists the row changes that each node would need if the operator decided that the node `source` is right.
-- `is_possible` is false if a change has to wait, because applications keep writing the row. In a table without
-- delta-apply columns, further updates on the source node alone do not make the change wait.
CREATE TEMP VIEW alternatives AS
SELECT source.node AS source, own.node, own.name, own.key, change.*, is_busy OR has_deltas AS keeps_changing,
  NOT is_busy OR own.is_unmoved AND source.is_still_there AND NOT has_deltas AS is_possible
FROM unexplained JOIN tables USING (name)
JOIN states AS own USING (name, key) JOIN states AS source USING (name, key),
  pg_temp.get_row_change(own, source) AS change;

-- Returns {inserts, deletes, updates}. The updates are whatever remains of the total.
CREATE FUNCTION pg_temp.count_changes(inserts numeric, deletes numeric, total numeric) RETURNS jsonb LANGUAGE sql
RETURN jsonb_build_object('inserts', coalesce(inserts, 0), 'deletes', coalesce(deletes, 0),
  'updates', total - coalesce(inserts, 0) - coalesce(deletes, 0));

-- Hashes the description of a choice into the ID that the operator passes to --approve. If that ID has been applied
-- before, it is hashed again, so that an old command cannot approve a new repair: see approvals.sh.
CREATE FUNCTION pg_temp.make_approval_id(description text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE hash text := database || ' ' || description FROM request;
BEGIN
  LOOP
    hash := encode(sha256(textsend(hash || E'\n')), 'hex');
    EXIT WHEN left(hash, 8) <> ALL (used) FROM request;
  END LOOP;
  RETURN left(hash, 8);
END $$;

-- Offers all proposed row changes to the operator as one choice. For a node with missed commits, the approval also
-- covers rows that diverge before the repair runs. Such a node keeps diverging, because it discards every
-- transaction that updates a missing row. For a newly copied node that already accepts clients, the approval covers
-- only the rows found so far.
CREATE FUNCTION pg_temp.offer_proposed_changes() RETURNS void LANGUAGE sql AS $$
  INSERT INTO terms
  SELECT DISTINCT subject, 'apply', node, name, source, pg_temp.classify_change(old_row, new_row), exact.*
  FROM plan_comparison.changes JOIN nodes USING (node)
  LEFT JOIN LATERAL (SELECT key, xid, copies WHERE copy_of IS NOT NULL) AS exact ON true
  WHERE node NOT IN (SELECT node FROM pg_temp.list_closed_copies());
  INSERT INTO choices SELECT subject, answer, bool_or(key IS NULL), true FROM terms GROUP BY 1, 2 $$;

-- Offers the choices for each undecided table: take one node's rows, or leave the difference. Values in delta-apply
-- columns keep changing while the operator decides, so in such a table the approval covers updates to any row. That
-- holds only if the chosen node has missed no commits.
CREATE FUNCTION pg_temp.offer_table_choices() RETURNS void LANGUAGE sql AS $$
  INSERT INTO choices
  SELECT name, offered.answer, has_deltas IS TRUE AND offered.answer NOT IN (SELECT node FROM missed_commits),
    is_blocking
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

  -- The choice "leave it" changes no rows, so identify it by a hash of the differing keys instead. Approving this
  -- choice then does not accept other differences that appear later.
  INSERT INTO terms (subject, answer, key)
  SELECT subject, choices.answer,
    CASE WHEN is_open_ended THEN (rows = 0)::text ELSE ROW(rows, obstacle, keys)::text END
  FROM choices JOIN questions ON name = subject
  LEFT JOIN (
    SELECT name, sum(hashtextextended(ROW(key, node, copies > 0)::text, 0)) AS keys
    FROM unexplained JOIN states USING (name, key) WHERE NOT is_busy GROUP BY 1) AS differing USING (name)
  WHERE choices.answer = 'leave it' $$;

-- Builds the choices that the operator can approve, and hashes each choice into its --approve ID. The ID must
-- change when the situation changes, even if the choice lists no rows. So the hash also includes the names of the
-- nodes that may lack commits. For a choice about missed commits, the hash includes their time ranges too.
CREATE FUNCTION pg_temp.offer_choices() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.offer_proposed_changes();
  SELECT pg_temp.offer_table_choices();
  ANALYZE terms (subject, answer);
  UPDATE choices SET id = pg_temp.make_approval_id(ROW(choices.subject, choices.answer, summary.terms,
    CASE WHEN is_blocking OR is_open_ended THEN ARRAY(SELECT DISTINCT node FROM missed_commits ORDER BY 1) END,
    CASE WHEN is_blocking THEN ROW(losses, nullif(checked, '{}')) END)::text)
  FROM request, (
    SELECT subject, answer, sum(hashtextextended(terms::text, 0)) AS terms
    FROM choices LEFT JOIN terms USING (subject, answer) GROUP BY 1, 2) AS summary
  WHERE (summary.subject, summary.answer) = (choices.subject, choices.answer);

  INSERT INTO joint_choices
  SELECT offered.answer, pg_temp.make_approval_id(string_agg(id, ',' ORDER BY name)), array_agg(id)
  FROM (SELECT DISTINCT answer FROM choices WHERE subject <> 'the proposal') AS offered,
    choices JOIN questions ON name = subject
  WHERE questions.answer IS NULL AND NOT is_expected AND obstacle IS NULL
    AND (choices.answer = offered.answer OR rows = 0)
  GROUP BY 1 HAVING count(*) > 1 AND (offered.answer = 'leave it' OR sum(rows) > 0) $$;

-- Lists the choices that the operator has selected with --approve or --source-of-truth, each with its ID if one was
-- given. The order of precedence is: an ID for a single table, an ID for all tables, and then --source-of-truth.
-- Two different answers of the same precedence contradict each other, so both are ignored.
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

-- Saves the row changes that the operator has approved, until this run of the script ends. A repair can take
-- several passes, and the remaining changes get a new ID in each pass. Without the saved list, the operator would
-- be asked again each time. Two kinds of approval are deleted first:
-- - an approval for any row of a table, if its source node has turned out to lack commits
-- - an approval by --source-of-truth, because each pass evaluates that option again
CREATE FUNCTION pg_temp.record_approvals() RETURNS void LANGUAGE sql AS $$
  DELETE FROM plan_comparison.approvals
  WHERE run <> (SELECT run FROM request) OR id IS NULL
    OR key IS NULL AND source IN (SELECT node FROM missed_commits);
  INSERT INTO plan_comparison.approvals
  SELECT run, id, subject, answer, node, name, terms.source, kind, key, xid, copies
  FROM request, taken LEFT JOIN terms USING (subject, answer)
  WHERE NOT EXISTS (
    SELECT FROM (SELECT DISTINCT subject, answer, id FROM plan_comparison.approvals) AS earlier
    WHERE earlier.subject = taken.subject AND (earlier.id = taken.id OR earlier.answer <> taken.answer));
  ANALYZE plan_comparison.approvals $$;

-- Records the operator's decision on each table whose rows differ, and adds the resulting row changes to the plan.
CREATE FUNCTION pg_temp.record_operator_decisions() RETURNS void LANGUAGE sql AS $$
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

  -- Ask about a table again if following the operator's earlier decision would now need an unapproved change.
  WITH reopened AS (
    UPDATE questions SET answer = NULL WHERE name IN (SELECT subject FROM pg_temp.find_unapproved()) RETURNING name)
  DELETE FROM plan_comparison.changes WHERE subject IN (TABLE reopened);

  -- Ask applications to pause their writes to a table whose differing rows keep changing. A pause is needed if:
  -- - the operator has decided which node is right for the table, or
  -- - a newly copied node is waiting for the table to be verified.
  -- Other planned changes are applied first, because they may make the pause unnecessary. Only a table with
  -- delta-apply columns asks for its pause at once.
  UPDATE questions AS q SET needs_pause = true FROM tables
  WHERE tables.name = q.name AND busy > 0 AND (q.has_deltas OR NOT EXISTS (TABLE plan_comparison.changes))
    AND CASE WHEN answer IS NOT NULL THEN answer <> 'leave it'
      ELSE is_strict AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL) END $$;

-- Describes the proposed repair for the operator: its --approve ID, and queries that show five affected rows of
-- each table. Rows to be deleted are shown first, because a delete loses the most data.
CREATE TEMP VIEW proposal AS
SELECT id, is_open_ended, 'the proposal' NOT IN (SELECT subject FROM pg_temp.find_unapproved()) AS is_approved,
  ARRAY(SELECT DISTINCT node FROM terms WHERE subject = 'the proposal' AND key IS NOT NULL ORDER BY 1) AS open_copies,
  ARRAY(
    SELECT pg_temp.build_row_lookup(name, array_agg(key ORDER BY place)) FROM (
      SELECT name, key, row_number() OVER (PARTITION BY name ORDER BY bool_or(new_row IS NULL) DESC, key) AS place
      FROM plan_comparison.changes WHERE subject = 'the proposal' GROUP BY name, key) AS ranked
    WHERE place <= 5 GROUP BY name ORDER BY name) AS lookups
FROM choices WHERE subject = 'the proposal';
