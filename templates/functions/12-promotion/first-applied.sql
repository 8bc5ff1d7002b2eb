-- The moment before the first commit that this node has applied from a provider after a time. If there is none, it is a
-- moment ago, when the node had just caught up.
SELECT to_jsonb(extract(epoch FROM coalesce(min(c.timestamp) - interval '1 us', now() - interval '5 s'))::text)
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = (SELECT node_id FROM spock.node WHERE node_name = :'provider')
  AND extract(epoch FROM c.timestamp) > :'after'
