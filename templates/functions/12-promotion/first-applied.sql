-- Runs on a subscriber that may have skipped commits of `provider` after the time `after`, and returns when that period
-- ends. That is just before the first later commit from `provider` that the subscriber has applied. If it has applied
-- none, returns `caught_up`, the time on the provider up to which the subscriber has caught up.
SELECT to_jsonb(coalesce(extract(epoch FROM min(c.timestamp) - interval '1 us')::text, :'caught_up'))
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = (SELECT node_id FROM spock.node WHERE node_name = :'provider')
  AND extract(epoch FROM c.timestamp) > :'after'
