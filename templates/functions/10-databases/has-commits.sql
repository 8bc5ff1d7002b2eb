-- Whether this instance has all the commits of another, given as {XID: TIME}. Some of Spock's own commits lose their time
-- when they are replayed, so those only need to be committed. Ids wrap around, so each is counted back from the next.
SELECT to_jsonb(bool_and(CASE
    WHEN time IS NOT NULL THEN time::text = value
    WHEN age BETWEEN 1 AND least(2147483647, next - 3) THEN
      pg_xact_status((next - age)::text::xid8) IS NOT DISTINCT FROM 'committed'
    ELSE false END))
FROM jsonb_each_text(:'commits'), extract(epoch FROM pg_xact_commit_timestamp(key::xid)) AS time,
  CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next, mod(next - key::bigint, 4294967296) AS age
