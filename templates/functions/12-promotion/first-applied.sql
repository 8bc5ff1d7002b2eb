-- Finds where a range of missed commits ends. Looks for the first commit from `provider` with a timestamp later than
-- `after` that this node has applied, and returns the time just before it. If there is none, returns `caught_up`, the
-- provider's time up to which this node has caught up.
SELECT to_jsonb(coalesce(extract(epoch FROM min(c.timestamp) - interval '1 us')::text, :'caught_up'))
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 1000000, 3), next) AS id,
  pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
WHERE c.roident = (SELECT node_id FROM spock.node WHERE node_name = :'provider')
  AND extract(epoch FROM c.timestamp) > :'after'
