-- Runs the next step of a row comparison. A step scans tables for a few seconds. The last step plans the
-- repair. If reading a table fails, the next step retries with the table's current definition. After three
-- failures the table is left out. If the third failure is a lock timeout, the comparison fails instead,
-- because the lock may soon be gone. Returns the repair plan so far:
--   is_planned      false while there is more to do
--   compared, waiting   the number of tables compared so far, and the names of the tables still to compare
--   percent         the share of the rows that has been compared
--   tables          the number of replicated tables
--   checked         for each node, the time up to which Spock's discarded transactions have been examined
--   accepted        the differences that the operator has decided to leave: see accept-differences.sql
--   changes         the proposed or approved inserts, updates and deletes, counted by node and table
--   proposal        the --approve ID and details of the proposed changes, or null: see offer-choices.sql
--   approvals       the --approve IDs that have matched a choice in this run, and whether each changes rows
--   questions       the tables for which the operator must decide which node is right: see
--                   list-questions.sql. Each has `choices`, with an --approve ID, a source node and counts
--   joint_choices   the choices that settle several tables with one --approve ID
--   balances        the compared tables that have delta-apply columns
--   complete        a node that is not known to have missed any commit, or null
--   gaps            the reasons why a node may lack commits, each with the table's name if that is known
--   lagging         the nodes that lack commits, and the rows that only those nodes have
--   doubts          the reasons why the missed commits may have changed more than the WAL shows
--   missed_ddl      the nodes that have missed schema changes, each with their origin and the time of the first. The
--                   origin is null if the node has discarded them during this incident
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
-- Give a step more time in a database with many tables. Every step first reads all table definitions, so
-- with a fixed time per step, the total time would grow quadratically.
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
  'missed_ddl', ARRAY(
    SELECT jsonb_build_object('node', node, 'origin', origin,
      'since', to_char(min(at) AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS "UTC"'))
    FROM (SELECT node, origin, at FROM plan_comparison.evidence WHERE kind = 'ddl'
      UNION ALL SELECT node, NULL, at FROM nodes, pg_temp.query(node, format(
        'SELECT remote_commit_ts FROM spock.exception_log WHERE operation = ''SQL'' AND retry_errored_at > %L',
        greatest(least(recent_from, (SELECT min(after) FROM plan_comparison.losses)),
          (SELECT checked->>node FROM request)::timestamptz))) AS (at timestamptz)
      WHERE is_planned) AS missed
    GROUP BY node, origin),
  'doubts', ARRAY(
    SELECT DISTINCT jsonb_build_object('node', node, 'origin', origin, 'text', detail)
    FROM plan_comparison.evidence WHERE kind = 'doubt'))
FROM result
