-- Proposes row repairs. A difference alone does not say which node is right: nodes may have differed before the
-- incident, even on purpose. So a change is proposed in only two cases, and the operator decides on all others:
-- - A missed commit wrote the row. The row is taken from a node that has missed no commits.
-- - The row is on a newly copied node. It is taken from that node's source node.
--
-- Defines `propose_row_changes`. Whether a change may be made is decided elsewhere: see find-unapproved.sql.
-- Writes: plan_comparison, and temporary tables

-- `states` has each node's version of each row that seemed to differ. Every row is read twice, and `is_unmoved`
-- means that it did not change in between.
CREATE TEMP TABLE states (name text COLLATE "C", key text COLLATE "C", node text, copy_of text, has_key boolean,
  hash bigint, copies bigint, origin oid, at timestamptz, row_json jsonb,
  is_unmoved boolean, is_still_there boolean, xid bigint);

-- Fills the table `states` with each node's version of the rows that seemed to differ.
CREATE FUNCTION pg_temp.collect_row_versions() RETURNS void LANGUAGE sql AS $$
  WITH keys AS (SELECT name, key FROM readings GROUP BY 1, 2 HAVING every(is_shared))
  INSERT INTO states
  SELECT keys.name, keys.key, nodes.node, copy_of, true, first.hash, coalesce(first.copies, 0),
    first.origin, first.at, first.row_json,
    (first.xid, first.hash) IS NOT DISTINCT FROM (later.xid, later.hash), later.hash IS NOT NULL, first.xid
  FROM keys JOIN tables ON tables.name = keys.name AND has_key CROSS JOIN nodes
  LEFT JOIN readings AS first
    ON (first.name, first.key, first.node, first.is_later) = (keys.name, keys.key, nodes.node, false)
  LEFT JOIN readings AS later
    ON (later.name, later.key, later.node, later.is_later) = (keys.name, keys.key, nodes.node, true);

  INSERT INTO states (name, key, node, copy_of, has_key, hash, copies, row_json, is_unmoved)
  SELECT name, key, nodes.node, copy_of, false, min(hash),
    coalesce(sum(copies) FILTER (WHERE readings.node = nodes.node), 0),
    min(row_json::text)::jsonb, true
  FROM readings JOIN tables USING (name), nodes WHERE NOT has_key GROUP BY 1, 2, 3, 4;
  ANALYZE states (name, key, node, has_key, origin, at) $$;

-- Returns the insert, update or delete that makes a node's version of a row (`own`) equal to the source node's, or
-- nothing if they are equal. `xid` is the transaction that wrote the old row.
CREATE FUNCTION pg_temp.get_row_change(own states, source states)
RETURNS TABLE (old_row jsonb, new_row jsonb, copies bigint, xid bigint) LANGUAGE sql STABLE AS $$
  SELECT CASE WHEN own.has_key OR own.copies > source.copies THEN own.row_json END,
    CASE WHEN own.has_key OR own.copies < source.copies THEN source.row_json END,
    greatest(abs(own.copies - source.copies), 1), own.xid
  WHERE (own.hash, own.copies) IS DISTINCT FROM (source.hash, source.copies) $$;

-- The row writes that a node has missed, or has applied twice. `hash` is null for a delete. In a table without a
-- key, `copies` is the number of identical rows that the node lacks, or is negative for a surplus.
CREATE TEMP TABLE missed_writes (name text COLLATE "C", key text COLLATE "C", node text, at timestamptz,
  hash bigint, copies bigint, reason text);

-- Fills the table `missed_writes` with the row writes that a node has missed, or has applied twice.
CREATE FUNCTION pg_temp.list_missed_writes() RETURNS void LANGUAGE sql AS $$
  WITH versions AS (
      SELECT name, key, origin, at, hash, max(copies) AS copies
      FROM readings WHERE NOT is_later GROUP BY 1, 2, 3, 4, 5)
  INSERT INTO missed_writes
  SELECT name, key, node, at, hash, copies, 'missed commits of ' || loss.origin
  FROM versions JOIN plan_comparison.losses AS loss ON origin_id = versions.origin AND at > after AND at <= before
  UNION SELECT name, key, node, at, hash, copies, 'discarded since the loss' FROM versions JOIN discards USING (origin, at)
  UNION ALL SELECT name, key, node, at, NULL, -1, 'discarded since the loss' FROM discarded_deletes
  UNION ALL SELECT name, key, node, evidence.at, NULL, -1, 'missed commits of ' || evidence.origin
  FROM readings JOIN plan_comparison.evidence USING (node, name) WHERE kind = 'deleted' AND detail = stored_key
  -- Find rows that this repair has brought back by mistake. The application had just deleted such a row,
  -- but the delete reached the node before the repair's insert, and so had no effect. Check only tables
  -- that replicate every delete, update and truncate, because in other tables the row may be meant to stay.
  -- Do not reword 'deleted during this repair': find-unapproved.sql matches that text.
  UNION ALL SELECT name, key, node, at, NULL, -1, 'deleted during this repair'
  FROM states JOIN plan_comparison.inserts USING (node, name, key, xid) JOIN tables USING (name)
  WHERE is_strict AND has_updates AND has_truncates
  UNION ALL SELECT name, key, node, at, hash, max(copies) - sum(copies), 'applied twice'
  FROM readings JOIN tables USING (name) JOIN nodes USING (node) WHERE NOT has_key AND origin <> id AND at > '-infinity'
  GROUP BY name, key, node, origin, at, hash HAVING count(*) > 1;
  ANALYZE missed_writes $$;

-- Lists the tables that are left out of the proposed repair, with the reason. The operator decides on each table
-- separately. One reason is that a node has rejected the table's repair twice. A single rejection does not count,
-- because a concurrent write may have caused it.
CREATE TEMP TABLE withheld (name text COLLATE "C", reason text);

-- Fills the table `withheld` with the tables that must be left out of the proposed repair.
CREATE FUNCTION pg_temp.exclude_tables_from_proposal() RETURNS void LANGUAGE sql AS $$
  WITH RECURSIVE rejected AS (
    SELECT root, rejection FROM plan_comparison.scans JOIN tables USING (name) WHERE rejections >= 2
    UNION SELECT other, rejection FROM rejected JOIN links USING (root))
  INSERT INTO withheld SELECT name, min(reason) FROM (
    SELECT name, caveat FROM tables WHERE caveat IS NOT NULL
    UNION ALL SELECT name, format('their repair was rolled back (%s)', rejection) FROM tables JOIN rejected USING (root)
  ) AS reasons (name, reason)
  GROUP BY name $$;

-- Proposes to repair a lagging node with rows from the source node, which has missed no commits. A row is
-- proposed only if the missed writes explain the difference, and the lagging node has no later version of
-- its own. Proposes nothing if --source-of-truth names a different source node.
CREATE FUNCTION pg_temp.propose_missed_writes() RETURNS void LANGUAGE sql AS $$
  INSERT INTO plan_comparison.changes
  SELECT own.node, name, key, change.*, reason, source.node
  FROM (
    SELECT name, key, node, hash, max(at) AS at, sum(copies) AS copies,
      (array_agg(reason ORDER BY at DESC))[1] AS reason
    FROM missed_writes GROUP BY 1, 2, 3, 4) AS missed
  JOIN states AS own USING (name, key, node) JOIN states AS source USING (name, key),
    pg_temp.get_row_change(own, source) AS change
  WHERE source.node = (TABLE complete_node) AND own.copy_of IS NULL AND name NOT IN (SELECT name FROM withheld)
    AND (SELECT request.source FROM request) IN ('', source.node)
    AND CASE WHEN own.has_key THEN source.hash IS NOT DISTINCT FROM missed.hash
        AND (source.hash IS NULL OR source.is_still_there)
        AND own.is_unmoved AND (own.hash IS NULL OR own.at <= missed.at)
      ELSE source.copies - own.copies BETWEEN SYMMETRIC 0 AND missed.copies END $$;

-- Proposes to make the rows of a newly copied node equal to those of its source node. Skips a row if:
-- - a client has written it on the new node
-- - only the new node has it, and the table's deletes do not replicate. This may be the row's last copy
-- Proposes nothing if the new node already accepts clients, and --source-of-truth names a different source.
CREATE FUNCTION pg_temp.propose_changes_to_copies() RETURNS void LANGUAGE sql AS $$
  INSERT INTO plan_comparison.changes
  SELECT own.node, own.name, own.key, change.*, 'new copy of ' || source.node, source.node
  FROM states AS own
  JOIN states AS source ON (source.name, source.key, source.node) = (own.name, own.key, own.copy_of),
    pg_temp.get_row_change(own, source) AS change
  WHERE own.is_unmoved AND (source.is_unmoved OR own.hash IS NULL AND source.is_still_there) AND NOT EXISTS (
    SELECT FROM readings JOIN nodes USING (node)
    WHERE (name, key, node, origin) = (own.name, own.key, own.node, id))
    AND (source.copies > 0 OR own.name IN (SELECT name FROM tables WHERE has_deletes))
    AND ((SELECT request.source FROM request) IN ('', source.node)
      OR own.node IN (SELECT node FROM pg_temp.list_closed_copies())) $$;

-- Proposes all row repairs, and adds them to plan_comparison.changes. They cover missed commits and newly
-- copied nodes.
CREATE FUNCTION pg_temp.propose_row_changes() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.collect_row_versions();
  SELECT pg_temp.list_missed_writes();
  SELECT pg_temp.exclude_tables_from_proposal();
  SELECT pg_temp.propose_missed_writes();
  SELECT pg_temp.propose_changes_to_copies();
  ANALYZE plan_comparison.changes (name, key) $$;
