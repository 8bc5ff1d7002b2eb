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
-- `is_open_ended`. Its terms have no key: they cover any row, but no other kind, table, node or source.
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
-- `is_possible` is false while applications keep writing the row. There is one exception: the row is only
-- being updated on `source`, and its table has no delta-apply columns.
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

-- Returns the ID to pass to --approve: a hash of the choice's description. An ID that an earlier repair has
-- used is hashed again, so that an old command cannot approve a new repair (see approvals.sh).
CREATE FUNCTION pg_temp.make_approval_id(description text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE hash text := database || ' ' || description FROM request;
BEGIN
  LOOP
    hash := encode(sha256(textsend(hash || E'\n')), 'hex');
    EXIT WHEN left(hash, 8) <> ALL (used) FROM request;
  END LOOP;
  RETURN left(hash, 8);
END $$;

-- Offers all proposed row changes to the operator as one choice. What the approval covers depends on the
-- node:
-- - a node with missed commits: also rows that begin to differ before the repair runs. Such rows keep
--   appearing, because the node discards every transaction that updates a missing row
-- - a newly copied node that already accepts clients: only the rows found so far
CREATE FUNCTION pg_temp.offer_proposed_changes() RETURNS void LANGUAGE sql AS $$
  INSERT INTO terms
  SELECT DISTINCT subject, 'apply', node, name, source, pg_temp.classify_change(old_row, new_row), exact.*
  FROM plan_comparison.changes JOIN nodes USING (node)
  LEFT JOIN LATERAL (SELECT key, xid, copies WHERE copy_of IS NOT NULL) AS exact ON true
  WHERE node NOT IN (SELECT node FROM pg_temp.list_closed_copies());
  INSERT INTO choices SELECT subject, answer, bool_or(key IS NULL), true FROM terms GROUP BY 1, 2 $$;

-- Offers the choices for each undecided table: take one node's rows, or leave the difference. In a table
-- with delta-apply columns, values keep changing while the operator decides. So choosing a node also
-- approves updates to any row of such a table, unless the chosen node may lack commits.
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

  -- Tie the choice "leave it" to the rows that differ now, so that its approval does not cover later
  -- differences. The choice has no row changes to list, so a hash of the differing keys takes their place.
  INSERT INTO terms (subject, answer, key)
  SELECT subject, choices.answer,
    CASE WHEN is_open_ended THEN (rows = 0)::text ELSE ROW(rows, obstacle, keys)::text END
  FROM choices JOIN questions ON name = subject
  LEFT JOIN (
    SELECT name, sum(hashtextextended(ROW(key, node, copies > 0)::text, 0)) AS keys
    FROM unexplained JOIN states USING (name, key) WHERE NOT is_busy GROUP BY 1) AS differing USING (name)
  WHERE choices.answer = 'leave it' $$;

-- Builds the choices that the operator can approve, and gives each an --approve ID. The ID is a hash of the
-- choice's row changes, and of the nodes that may lack commits. A choice about missed commits also hashes
-- their time ranges. That way, a new situation gets a new ID even if the choice lists no rows.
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

-- Lists the choices that the operator has selected, each with the --approve ID that selected it, if any. If
-- several options answer the same question, an ID for one table wins over an ID for all tables, and either
-- wins over --source-of-truth. Options of equal rank that contradict each other are ignored.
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

-- Saves the operator's approvals for the rest of this run of the script, so that the operator is asked only
-- once. A repair can take several passes, and each pass gives the remaining changes a new ID. First deletes
-- the approvals of earlier runs, and two other kinds:
-- - one that covers a whole table, if the node chosen as the source has turned out to lack commits
-- - one that came from --source-of-truth, because each pass evaluates that option again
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

  -- If a decided table now needs a row change that the operator has not approved, ask about it again.
  WITH reopened AS (
    UPDATE questions SET answer = NULL WHERE name IN (SELECT subject FROM pg_temp.find_unapproved()) RETURNING name)
  DELETE FROM plan_comparison.changes WHERE subject IN (TABLE reopened);

  -- Flag the tables that need a pause in writes, because their differing rows keep changing. Flag only a
  -- table:
  -- - for which the operator has decided which node is right, or
  -- - which has to be verified for a newly copied node.
  -- A table with delta-apply columns is flagged at once. Any other table is flagged only after all planned
  -- changes have been applied, because those may make the pause unnecessary.
  UPDATE questions AS q SET needs_pause = true FROM tables
  WHERE tables.name = q.name AND busy > 0 AND (q.has_deltas OR NOT EXISTS (TABLE plan_comparison.changes))
    AND CASE WHEN answer IS NOT NULL THEN answer <> 'leave it'
      ELSE is_strict AND EXISTS (SELECT FROM nodes WHERE copy_of IS NOT NULL) END $$;

-- Describes the proposed repair for the operator: its --approve ID, and for each table a query that shows
-- up to five affected rows. Rows to be deleted are picked first, because a delete loses the most data.
CREATE TEMP VIEW proposal AS
SELECT id, is_open_ended, 'the proposal' NOT IN (SELECT subject FROM pg_temp.find_unapproved()) AS is_approved,
  ARRAY(SELECT DISTINCT node FROM terms WHERE subject = 'the proposal' AND key IS NOT NULL ORDER BY 1) AS open_copies,
  ARRAY(
    SELECT pg_temp.build_row_lookup(name, array_agg(key ORDER BY place)) FROM (
      SELECT name, key, row_number() OVER (PARTITION BY name ORDER BY bool_or(new_row IS NULL) DESC, key) AS place
      FROM plan_comparison.changes WHERE subject = 'the proposal' GROUP BY name, key) AS ranked
    WHERE place <= 5 GROUP BY name ORDER BY name) AS lookups
FROM choices WHERE subject = 'the proposal';
