-- Runs on an instance that is being promoted. Returns {NODE: {has_slot, position, last_commit}} for each
-- other node of the database:
--   has_slot      whether NODE's slot exists under its temporary name, plan_recovery_NODE
--   position      the end of this instance's WAL
--   last_commit   the time of the last commit that originated on this instance's own node
WITH own AS (
    SELECT coalesce(max(c.timestamp) FILTER (WHERE c.roident = 0), min(c.timestamp), now()) AS last_commit
    FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 100000, 3), next) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c)
SELECT coalesce(jsonb_object_agg(node_name, jsonb_build_object(
  'has_slot', EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || node_name),
  'position', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0',
  'last_commit', extract(epoch FROM last_commit)::text)), '{}')
FROM own, spock.subscription JOIN spock.node ON node_id = sub_origin
