-- Returns whether this instance has all of the given commits, {XID: TIME}. They come from another instance
-- of the same node. A commit normally matches by its timestamp. But WAL replay loses the timestamps of some
-- of Spock's own commits, so a commit without one matches if pg_xact_status reports it as committed. That
-- function needs a 64-bit id, which is computed from the 32-bit XID and this instance's next transaction
-- id.
SELECT to_jsonb(bool_and(CASE
    WHEN time IS NOT NULL THEN time::text = value
    WHEN age BETWEEN 1 AND least(2147483647, next - 3) THEN
      pg_xact_status((next - age)::text::xid8) IS NOT DISTINCT FROM 'committed'
    ELSE false END))
FROM jsonb_each_text(:'commits'), extract(epoch FROM pg_xact_commit_timestamp(key::xid)) AS time,
  CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next, mod(next - key::bigint, 4294967296) AS age
