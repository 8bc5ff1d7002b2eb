-- Returns whether this node has made a commit of its own in a period. Commits replicated from other nodes
-- do not count. The parameters `after` (exclusive) and `before` (inclusive) give the period as Unix times.
SELECT to_jsonb(count(*) > 0) AS has_own_commits
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = 0 AND extract(epoch FROM c.timestamp) > :'after' AND extract(epoch FROM c.timestamp) <= :'before'
