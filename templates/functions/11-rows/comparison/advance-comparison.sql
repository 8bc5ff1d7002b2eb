-- Runs the next step of a row comparison. A step scans tables for a few seconds, and the last step plans the repair. If
-- reading a table fails, the next step tries again, with the table's current definition. After three failures the table
-- is left out. A locked table is never left out, as the lock may soon be gone: the comparison fails instead.
-- Returns the repair plan so far:
--   is_planned          false while there is more to do
--   compared, waiting   the number of tables that have been compared, and the names of the other tables to compare
--   percent             the share of the rows that has been compared
--   tables              the number of replicated tables
--   checked             {NODE: TIME}: the plan covers the transactions that Spock has discarded there until that time
--   accepted            the differences that the operator has decided to leave: see accept-differences.sql
--   changes             [{node, table, evidence, inserts, updates, deletes}] that are proposed or approved
--   proposal            {id, is_approved, is_open_ended, open_copies, lookups} for the proposed changes, or null
--   approvals           [{id, changes_rows}] for the --approve IDs that have matched a choice in this run
--   questions           the tables on which the operator must decide, as [{table, rows, obstacle, is_blocking,
--                       is_expected, answer, reason, busy, unseen, lookup, needs_pause, choices}]: see
--                       list-questions.sql. Each of the `choices` is {id, source, counts}
--   joint_choices       [{id, source, tables}] that decide on several tables at once
--   balances            the compared tables that have delta-apply columns
--   complete            a node that is not known to have missed any commit, or null
--   gaps                [{node, name, cause}]: why other nodes may lack commits, with the table's name if it is known
--   lagging             [{node, rows, tables}]: the nodes that lack commits, and the rows that only those nodes have
--   doubts              [{node, origin, text}]: why the missed commits may have changed more than the WAL shows
-- Writes: plan_comparison
CREATE FUNCTION pg_temp.advance(deadline timestamptz) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE failed record;
BEGIN
  PERFORM pg_temp.set_current_table(NULL);
  IF NOT pg_temp.scan_tables(deadline) THEN RETURN false; END IF;
  PERFORM pg_temp.reread_differing_rows();
  PERFORM pg_temp.find_missed_commits();
  PERFORM pg_temp.propose_row_changes();
  PERFORM pg_temp.watch_busy_rows();
  PERFORM pg_temp.find_unexplained_rows();
  PERFORM pg_temp.list_questions();
  PERFORM pg_temp.keep_accepted_differences();
  PERFORM pg_temp.ask_about_linked_tables();
  INSERT INTO plan_comparison.scans (name) TABLE tied ON CONFLICT DO NOTHING;
  IF FOUND THEN RETURN false; END IF;
  PERFORM pg_temp.explain_questions();
  PERFORM pg_temp.offer_choices();
  PERFORM pg_temp.record_operator_decisions();
  RETURN true;
EXCEPTION WHEN OTHERS THEN
  UPDATE plan_comparison.scans SET failures = failures + 1, error = SQLERRM
  WHERE name = (SELECT name FROM table_numbers WHERE number = currval('current_table')) AND SQLSTATE !~ '^(08|57)'
  RETURNING name, failures INTO failed;
  IF NOT FOUND THEN RAISE; END IF;
  IF failed.failures >= 3 AND SQLSTATE = '55P03' THEN
    PERFORM pg_temp.open_connection('locks of ' || node, nodes) FROM nodes; -- the open connections may be blocked
    RAISE '% stays locked%', failed.name,
      (SELECT coalesce(string_agg(pg_temp.describe_blockers('locks of ' || node) || ' on ' || node, ''), '') FROM nodes);
  END IF;
  RETURN false;
END $$;

DELETE FROM plan_comparison.changes;
UPDATE plan_comparison.state SET advanced_at = now();
SELECT pg_temp.choose_tables();
-- Scan for longer in a database with many tables. Each step of the comparison first reads every table's definition,
-- so with steps of a fixed length, the total time would grow quadratically.
CREATE TEMP TABLE result AS
SELECT pg_temp.advance(clock_timestamp() + least(:'seconds_left'::int, greatest(count(*) / 50, 10)) * interval '1 s')
  AS is_planned FROM tables;

SELECT jsonb_build_object(
  'is_planned', is_planned,
  'tables', (SELECT count(*) FROM tables),
  'compared', (SELECT count(*) FROM scans WHERE is_done),
  'waiting', ARRAY(SELECT name FROM scans WHERE NOT is_done ORDER BY size, name),
  'percent', (SELECT floor(100 * sum(CASE WHEN is_done THEN size ELSE least(rows, size) END) / (sum(size) + 1))
    FROM scans),
  'checked', (SELECT jsonb_object_agg(node, wall_time) FROM cutoffs),
  'accepted', (SELECT coalesce(accepted, '{}') - ARRAY(SELECT name FROM scans WHERE is_done) FROM request)
    || pg_temp.fingerprint_accepted_rows(ARRAY(SELECT name FROM questions WHERE answer = 'leave it')),
  'changes', ARRAY(
    SELECT jsonb_build_object('node', node, 'table', name, 'evidence', reason) || pg_temp.count_changes(
      sum(copies) FILTER (WHERE old_row IS NULL), sum(copies) FILTER (WHERE new_row IS NULL), sum(copies))
    FROM plan_comparison.changes GROUP BY node, name, reason ORDER BY node, name, reason),
  'proposal', (SELECT to_jsonb(proposal) FROM proposal),
  'approvals', ARRAY(
    SELECT jsonb_build_object('id', id, 'changes_rows', bool_or(answer <> 'leave it'))
    FROM plan_comparison.approvals JOIN request USING (run) WHERE id IS NOT NULL GROUP BY id),
  'questions', ARRAY(
    SELECT to_jsonb(questions) - 'name' || jsonb_build_object('table', name, 'choices', ARRAY(
      SELECT to_jsonb(choice) FROM (
        SELECT id, nullif(answer, 'leave it') AS source, counts, is_open_ended FROM choices WHERE subject = name) AS choice
      ORDER BY source))
    FROM questions ORDER BY name),
  'joint_choices', ARRAY(
    SELECT jsonb_build_object('id', id, 'source', source, 'tables', cardinality(members))
    FROM joint_choices, nullif(answer, 'leave it') AS source ORDER BY source),
  'balances', ARRAY(SELECT name FROM scans WHERE has_deltas),
  'complete', (TABLE complete_node),
  'gaps', ARRAY(SELECT DISTINCT to_jsonb(missed_commits) - 'is_new' FROM missed_commits),
  'lagging', ARRAY(SELECT to_jsonb(lagging) FROM lagging ORDER BY node),
  'doubts', ARRAY(
    SELECT DISTINCT jsonb_build_object('node', node, 'origin', origin, 'text', detail)
    FROM plan_comparison.evidence WHERE kind = 'doubt'))
FROM result
