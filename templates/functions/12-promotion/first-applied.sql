-- Runs on a subscriber, and returns the end of a period in which it may have skipped a provider's commits. The
-- period begins at the parameter `after`, and ends just before the next commit that was applied from that
-- provider. Without such a commit, the period ends at the parameter `caught_up`: when the subscriber caught up,
-- by the provider's clock.
SELECT to_jsonb(coalesce(extract(epoch FROM min(c.timestamp) - interval '1 us')::text, :'caught_up'))
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = (SELECT node_id FROM spock.node WHERE node_name = :'provider')
  AND extract(epoch FROM c.timestamp) > :'after'
