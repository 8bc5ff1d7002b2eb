-- Decides which row changes of a repair need the operator's approval. Nearly all do: a repair can destroy
-- the only copy of a row, and no script can know which version the application needs. The one exception is
-- making a newly copied node equal to its source node, while the new node is still closed to clients.
-- Nobody can have relied on a closed node's rows yet.
--
-- `find_unapproved` is the only definition of that rule. change-nodes.sql enforces it before each commit, and
-- offer-choices.sql uses it to find out what the operator still has to approve.
-- Writes: temporary functions

-- Lists the newly copied nodes that reject clients right now. Each call reads the nodes' pg_hba.conf, because etcd
-- and the spec only say whether a node should reject clients, not whether it does.
CREATE FUNCTION pg_temp.list_closed_copies() RETURNS TABLE (node text, source text) LANGUAGE sql AS $$
  SELECT node, copy_of FROM request, nodes, pg_temp.query(node, format(
    $sql$ SELECT %L = ANY (string_to_array(pg_read_file(current_setting('hba_file')), E'\n')) $sql$, closing_rule))
    AS (is_closed boolean)
  WHERE copy_of IS NOT NULL AND is_closed $$;

-- Returns whether a row change is an insert, a delete or an update.
CREATE FUNCTION pg_temp.classify_change(old_row jsonb, new_row jsonb) RETURNS text LANGUAGE sql IMMUTABLE
RETURN CASE WHEN old_row IS NULL THEN 'insert' WHEN new_row IS NULL THEN 'delete' ELSE 'update' END;

-- Lists planned row changes that the operator has not approved. Returns each change's node and `subject`.
-- A subject is what the operator approves: a named table, or 'the proposal' (the proposed repair).
CREATE FUNCTION pg_temp.find_unapproved() RETURNS TABLE (subject text, node text) LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY
  WITH approved AS (SELECT a.* FROM plan_comparison.approvals AS a JOIN request USING (run))
  SELECT DISTINCT c.subject COLLATE "default", c.node
  FROM plan_comparison.changes AS c
  WHERE NOT (c.subject = 'the proposal' AND (c.node, c.source) IN (SELECT * FROM pg_temp.list_closed_copies()))
    AND NOT EXISTS (
      SELECT FROM approved AS a
      WHERE (a.subject, a.node, a.name, a.source, a.kind)
          = (c.subject, c.node, c.name, c.source, pg_temp.classify_change(c.old_row, c.new_row))
        AND a.key IS NULL)
    -- An approved insert also lets the repair delete that row again, if the application has deleted it.
    AND NOT (c.reason = 'deleted during this repair' AND EXISTS (
      SELECT FROM approved AS a
      WHERE (a.subject, a.node, a.name, a.source, a.kind) = (c.subject, c.node, c.name, c.source, 'insert')))
    AND NOT EXISTS (
      SELECT FROM approved AS a
      WHERE (a.subject, a.node, a.name, a.source, a.kind, a.key)
          = (c.subject, c.node, c.name, c.source, pg_temp.classify_change(c.old_row, c.new_row), c.key)
        AND a.copies >= c.copies AND (a.xid IS NULL OR a.xid = c.xid));
END $$;
