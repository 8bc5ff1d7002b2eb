-- Runs on a subscriber that may have skipped a provider's commits since the time in the parameter `after`.
-- Returns when that gap ended: just before the next commit that the subscriber applied from that provider.
-- If it has applied none, returns the parameter `caught_up`. That is the time at which the subscriber
-- caught up, by the provider's clock.
SELECT to_jsonb(coalesce(extract(epoch FROM min(c.timestamp) - interval '1 us')::text, :'caught_up'))
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = (SELECT node_id FROM spock.node WHERE node_name = :'provider')
  AND extract(epoch FROM c.timestamp) > :'after'
