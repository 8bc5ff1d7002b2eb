-- Chooses the node from which a repair takes its rows. This "complete" node has every commit, as far as is
-- known. All rows come from that one node, because a row does not show whether it reflects all earlier
-- writes. The chosen rows are only a proposal, which the operator has to approve, because Spock can skip a
-- change without a trace.
--
-- Defines `complete_node`, which is empty if there is no such node.
-- Writes: temporary tables

-- Each row is a reason why a node's data may be wrong, such as missed commits. `name` is the affected
-- table, if known. `is_new` is false for a reason carried over from an earlier comparison that left rows
-- differing.
CREATE TEMP TABLE missed_commits (node text, name text COLLATE "C", cause text, is_new boolean DEFAULT true);

CREATE TEMP VIEW complete_node AS
SELECT node FROM nodes WHERE copy_of IS NULL AND node NOT IN (SELECT node FROM missed_commits)
ORDER BY node LIMIT 1;

-- Fills `missed_commits` with the reasons why a node's data may be wrong: missed, discarded or repeated commits.
-- Applying a commit twice does harm only in a delta-apply column or in a table without a key, so other repeated
-- commits are ignored.
CREATE FUNCTION pg_temp.find_missed_commits() RETURNS void LANGUAGE sql AS $$
  INSERT INTO missed_commits
  SELECT node, name, 'has missed commits of ' || origin FROM plan_comparison.evidence WHERE origin IS NOT NULL
  UNION SELECT node, name, 'has discarded transactions' FROM request, nodes, pg_temp.query(node, format(
    'SELECT DISTINCT name FROM discards WHERE discarded_at > %L', coalesce(checked->>node, '-infinity'))) AS (name text)
  UNION SELECT node, NULL, 'does not log what it discards' FROM nodes WHERE NOT pg_temp.is_logging_discards(node)
  UNION SELECT node, name, 'may have applied commits twice' FROM plan_comparison.evidence LEFT JOIN tables USING (name)
  WHERE kind = 'anything' OR kind = 'replayed' AND (has_deltas OR NOT has_key);
  INSERT INTO missed_commits
  SELECT earlier.node, coalesce(scans.name, earlier.name), cause, false
  FROM request, jsonb_to_recordset(earlier_gaps) AS earlier (node text, name text, cause text)
  LEFT JOIN scans ON earlier.name = '*';
  DELETE FROM missed_commits WHERE node NOT IN (SELECT node FROM nodes WHERE copy_of IS NULL) $$;
