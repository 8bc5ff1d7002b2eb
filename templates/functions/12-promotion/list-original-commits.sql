-- Lists the commits that originated on this node in a period, as {NODE_ID: {TIME: true}}. The parameter `periods` is
-- {NODE_ID: [FIRST, LAST]}, with times in UTC. Returns {} if it has no period for this node.
-- The period may be billions of transactions ago, so 10,000 samples first narrow down its transaction ids. A commit
-- that took unusually long may be missed that way. The caller then keeps its copy, which is safe.
WITH period AS (
    SELECT node_id, (times->>0)::timestamp AT TIME ZONE 'UTC' AS since,
      (times->>1)::timestamp AT TIME ZONE 'UTC' AS until,
      next, greatest(next - (SELECT max(age(datfrozenxid)) FROM pg_database), 3) AS oldest
    FROM spock.local_node, jsonb_extract_path(:'periods', node_id::text) AS times,
      CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next
    WHERE times IS NOT NULL),
  samples AS (
    SELECT id, c.timestamp
    FROM period, generate_series(oldest, next, (next - oldest) / 10000 + 1) AS id,
      pg_xact_commit_timestamp_origin(greatest(id % 4294967296, 3)::text::xid) AS c
    WHERE c.roident = 0),
  bounds AS (
    SELECT period.*, greatest((SELECT max(id) FROM samples WHERE timestamp < since) - 100000, oldest) AS low,
      least((SELECT min(id) FROM samples WHERE timestamp > until) + 100000, next) AS high
    FROM period),
  originals AS (
    SELECT node_id,
      jsonb_object_agg(to_char(c.timestamp AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'), true) AS times
    FROM bounds, generate_series(low, high) AS id,
      pg_xact_commit_timestamp_origin(greatest(id % 4294967296, 3)::text::xid) AS c
    WHERE c.roident = 0 AND c.timestamp BETWEEN since AND until
    GROUP BY node_id)
SELECT coalesce(jsonb_object_agg(node_id, times), '{}') AS original_commits FROM originals
