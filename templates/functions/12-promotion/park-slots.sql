-- Renames the slot of each other node to plan_recovery_NODE. A slot that is invalid, or beyond this instance's WAL, is
-- dropped instead. Returns {NODE: {has_slot, position, last_commit}}: the end of the WAL, and the time of its last own commit.
-- Writes: pg_terminate_backend, pg_copy_logical_replication_slot and pg_drop_replication_slot
DO $$ DECLARE slot record;
BEGIN
  FOR slot IN
    SELECT s.*, 'plan_recovery_' || peer.node_name AS parked
    FROM spock.subscription JOIN spock.node own ON own.node_id = sub_target
    JOIN spock.node peer ON peer.node_id = sub_origin
    JOIN pg_replication_slots s ON slot_name = spock.spock_gen_slot_name(current_database(), own.node_name,
      format('sub_%s_%s', own.node_name, peer.node_name)::name)
  LOOP
    -- Spock holds a slot while it makes its first copy from the primary. That copy goes with its process.
    PERFORM pg_terminate_backend(slot.active_pid, 5000);
    PERFORM pg_copy_logical_replication_slot(slot_name, slot.parked::name) FROM pg_replication_slots
    WHERE slot_name = slot.slot_name AND wal_status <> 'lost' AND NOT EXISTS (
        SELECT FROM pg_replication_slots WHERE slot_name = slot.parked)
      AND NOT :'is_replaying' -- the end of its WAL is not known yet, so its slot could send commits twice
      AND (NOT pg_is_in_recovery() OR confirmed_flush_lsn <= pg_last_wal_replay_lsn());
    PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = slot.slot_name;
  END LOOP;
END $$;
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
