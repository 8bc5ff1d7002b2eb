-- Defines `prove_changes`, which fills `states` from the readings, and `changes` with those that the evidence proves.
-- A difference alone proves nothing: a row that one node lacks may have been deleted there, or may never have arrived.
-- Only what rows.md lists as automatic is planned. Any other key of a missed commit is `withheld` for the operator.
-- Writes: plan_comparison, and temporary tables

-- What each node has of a key. It `is_unmoved` if both readings agree.
CREATE TEMP TABLE states (name text COLLATE "C", key text COLLATE "C", node text, copy_of text, has_key boolean,
  hash bigint, copies bigint, origin oid, at timestamptz, row_json jsonb, is_repaired boolean,
  is_unmoved boolean, is_still_there boolean);

-- The commits that a node has not applied, of those that have written the rows which were read.
CREATE TEMP TABLE missed (node text, origin oid, at timestamptz, reason text);

-- The writes of a key that a node has missed, and still lacks. A delete has no hash.
CREATE TEMP TABLE lacks (name text COLLATE "C", key text COLLATE "C", node text, at timestamptz, hash bigint,
  reason text);
CREATE TEMP TABLE withheld (name text COLLATE "C", key text COLLATE "C", reason text);

CREATE FUNCTION pg_temp.collect_states() RETURNS void LANGUAGE sql AS $$
  WITH keys AS (SELECT name, key FROM readings GROUP BY 1, 2 HAVING every(is_shared))
  INSERT INTO states
  SELECT keys.name, keys.key, nodes.node, copy_of, true, first.hash, coalesce(first.copies, 0),
    first.origin, first.at, first.row_json,
    (first.node, first.xid) IN (SELECT node, xid FROM plan_comparison.repairs) IS TRUE,
    (first.xid, first.hash) IS NOT DISTINCT FROM (later.xid, later.hash), later.hash IS NOT NULL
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

  INSERT INTO missed
  SELECT DISTINCT ON (1, 2, 3) * FROM (
    SELECT loss.node, origin_id, at, 'missed commits of ' || loss.origin
    FROM (SELECT DISTINCT origin, at FROM readings) AS versions
    JOIN plan_comparison.losses AS loss ON origin_id = versions.origin AND at > after AND at <= before
    UNION ALL SELECT node, origin, at, 'discarded since the loss' FROM discards) AS commits;

  INSERT INTO named_deletes
  SELECT readings.name, key, readings.node, evidence.at, 'missed commits of ' || evidence.origin
  FROM readings JOIN plan_comparison.evidence
    ON (evidence.node, kind, evidence.name, detail) = (readings.node, 'deleted', readings.name, stored_key);
  ANALYZE states (name, key, node, has_key, origin, at), missed, named_deletes $$;

-- A key has changed on one side only if some node lacks none of its writes. Another node gets that one's row
-- if it has missed that very write, and has no later one.
CREATE FUNCTION pg_temp.prove_missed_writes() RETURNS void LANGUAGE sql AS $$
  INSERT INTO lacks
  SELECT writes.* FROM (
    SELECT name, key, missed.node, at, hash, reason FROM states JOIN missed USING (origin, at) WHERE copy_of IS NULL
    UNION SELECT name, key, node, at, NULL, reason FROM named_deletes) AS writes
  JOIN states AS own USING (name, key, node) WHERE copy_of IS NULL AND own.hash IS DISTINCT FROM writes.hash;
  ANALYZE lacks;

  INSERT INTO withheld
  SELECT name, key, 'rows have changed on both sides' FROM lacks GROUP BY name, key
  HAVING count(DISTINCT node) = (SELECT count(*) FROM nodes WHERE copy_of IS NULL);

  INSERT INTO plan_comparison.changes
  SELECT DISTINCT ON (1, 2, 3) own.node, name, key, own.row_json, source.row_json, 1, reason
  FROM lacks JOIN states AS own USING (name, key, node) JOIN states AS source USING (name, key)
  WHERE source.copy_of IS NULL AND source.hash IS NOT DISTINCT FROM lacks.hash
    AND NOT EXISTS (SELECT FROM lacks AS l WHERE (l.name, l.key, l.node) = (source.name, source.key, source.node))
    AND (source.hash IS NULL OR source.is_still_there)
    AND own.is_unmoved AND (own.hash IS NULL OR own.at <= lacks.at)
  ORDER BY 1, 2, 3, lacks.at DESC $$;

-- A delete can overtake the repair that inserts its row, and then finds nothing.
CREATE FUNCTION pg_temp.prove_overtaken_inserts() RETURNS void LANGUAGE sql AS $$
  INSERT INTO plan_comparison.changes
  SELECT node, name, key, row_json, NULL, 1, 'deleted during this repair' FROM states JOIN (
    SELECT name, key FROM states WHERE has_key AND copy_of IS NULL GROUP BY 1, 2
    HAVING every(is_unmoved AND (is_repaired OR hash IS NULL)) AND bool_or(hash IS NULL)) AS keys USING (name, key)
  WHERE is_repaired AND copy_of IS NULL AND NOT EXISTS (
    SELECT FROM plan_comparison.changes AS c WHERE (c.name, c.key) = (states.name, states.key)) $$;

-- Identical rows can only be counted. A node gets those of the commits that it has missed, and loses those of a
-- commit that it has applied twice, but never beyond what another node has.
CREATE FUNCTION pg_temp.prove_counts() RETURNS void LANGUAGE sql AS $$
  WITH commits AS (
      SELECT name, key, node, origin, at, sum(copies) AS copies, (array_agg(copies ORDER BY xid))[1] AS first_copies
      FROM readings JOIN tables USING (name) JOIN nodes USING (node)
      WHERE NOT has_key AND copy_of IS NULL AND at > '-infinity' GROUP BY 1, 2, 3, 4, 5),
    lacking AS (
      SELECT name, key, missed.node, sum(copies) AS copies, min(reason) AS reason
      FROM (SELECT name, key, origin, at, min(first_copies) AS copies, array_agg(node) AS holders FROM commits
        GROUP BY 1, 2, 3, 4) AS versions JOIN missed USING (origin, at)
      WHERE missed.node <> ALL (holders) GROUP BY 1, 2, 3),
    repaired AS (
      SELECT name, key, node, sum(copies) AS copies FROM readings JOIN plan_comparison.repairs USING (node, xid)
      GROUP BY 1, 2, 3),
    replayed AS (
      SELECT name, key, node, sum(copies - first_copies) AS copies FROM commits JOIN nodes USING (node)
      WHERE origin <> id GROUP BY 1, 2, 3),
    totals AS (
      SELECT *, max(copies) OVER same_key - copies AS shortfall, copies - min(copies) OVER same_key AS surplus
      FROM states WHERE NOT has_key AND copy_of IS NULL WINDOW same_key AS (PARTITION BY name, key))
  INSERT INTO plan_comparison.changes
  SELECT node, name, key, CASE WHEN change < 0 THEN row_json END, CASE WHEN change > 0 THEN row_json END,
    abs(change), CASE WHEN change > 0 THEN reason ELSE 'applied twice' END
  FROM totals LEFT JOIN lacking USING (name, key, node) LEFT JOIN repaired USING (name, key, node)
  LEFT JOIN replayed USING (name, key, node),
    CAST(least(greatest(lacking.copies - coalesce(repaired.copies, 0), 0), shortfall)
      - least(coalesce(replayed.copies, 0), surplus) AS bigint) AS change
  WHERE change <> 0 $$;

-- One rejection may be due to a concurrent write.
CREATE FUNCTION pg_temp.withhold_changes() RETURNS void LANGUAGE sql AS $$
  WITH taken AS (
    DELETE FROM plan_comparison.changes AS c USING plan_comparison.scans JOIN tables USING (name)
    WHERE c.name = scans.name AND (caveat IS NOT NULL OR rejections >= 2)
    RETURNING c.name, key, coalesce(caveat, format('their repair was rolled back (%s)', rejection)))
  INSERT INTO withheld TABLE taken $$;

-- The change that gives a node what another has of a key, if they differ.
CREATE FUNCTION pg_temp.follow(own states, source states)
RETURNS TABLE (old_row jsonb, new_row jsonb, copies bigint) LANGUAGE sql STABLE AS $$
  SELECT CASE WHEN own.has_key OR own.copies > source.copies THEN own.row_json END,
    CASE WHEN own.has_key OR own.copies < source.copies THEN source.row_json END,
    greatest(abs(own.copies - source.copies), 1)
  WHERE (own.hash, own.copies) IS DISTINCT FROM (source.hash, source.copies) $$;

-- A new copy has no data of its own, except what a client on its host may have written.
CREATE FUNCTION pg_temp.prove_copies() RETURNS void LANGUAGE sql AS $$
  INSERT INTO plan_comparison.changes
  SELECT own.node, own.name, own.key, change.*, 'new copy of ' || source.node
  FROM states AS own
  JOIN states AS source ON (source.name, source.key, source.node) = (own.name, own.key, own.copy_of),
    pg_temp.follow(own, source) AS change
  WHERE own.is_unmoved AND (source.is_unmoved OR own.hash IS NULL AND source.is_still_there) AND NOT EXISTS (
    SELECT FROM readings JOIN nodes USING (node)
    WHERE (name, key, node, origin) = (own.name, own.key, own.node, id)) $$;

CREATE FUNCTION pg_temp.prove_changes() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.collect_states();
  SELECT pg_temp.prove_missed_writes();
  ANALYZE plan_comparison.changes (name, key);
  SELECT pg_temp.prove_overtaken_inserts();
  SELECT pg_temp.prove_counts();
  SELECT pg_temp.withhold_changes();
  SELECT pg_temp.prove_copies() $$;
