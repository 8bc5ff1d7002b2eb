-- Returns whether this instance has all of the given commits, {XID: TIME}, from another instance of the same
-- node. Commits are matched by their timestamps. WAL replay loses the timestamp of some of Spock's own commits.
-- Those match if their transaction id is committed. pg_xact_status needs a 64-bit transaction id, so each given
-- 32-bit id is extended by counting back from this instance's next id.
SELECT to_jsonb(bool_and(CASE
    WHEN time IS NOT NULL THEN time::text = value
    WHEN age BETWEEN 1 AND least(2147483647, next - 3) THEN
      pg_xact_status((next - age)::text::xid8) IS NOT DISTINCT FROM 'committed'
    ELSE false END))
FROM jsonb_each_text(:'commits'), extract(epoch FROM pg_xact_commit_timestamp(key::xid)) AS time,
  CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next, mod(next - key::bigint, 4294967296) AS age
