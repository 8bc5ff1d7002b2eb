-- Renames each subscriber's slot to plan_recovery_NODE. The slot keeps its WAL, but the subscriber cannot
-- connect. Renaming means copying the slot and dropping the original. A slot is only dropped, without a
-- copy, if it is invalid, if it points beyond this instance's WAL, or if this instance is still replaying
-- WAL.
-- Writes: pg_terminate_backend, pg_copy_logical_replication_slot and pg_drop_replication_slot
DO $$ DECLARE slot record;
BEGIN
  FOR slot IN
    SELECT s.*, 'plan_recovery_' || peer.node_name AS new_name
    FROM spock.subscription JOIN spock.node own ON own.node_id = sub_target
    JOIN spock.node peer ON peer.node_id = sub_origin
    JOIN pg_replication_slots s ON slot_name = spock.spock_gen_slot_name(current_database(), own.node_name,
      format('sub_%s_%s', own.node_name, peer.node_name)::name)
  LOOP
    PERFORM pg_terminate_backend(slot.active_pid, 5000);
    PERFORM pg_copy_logical_replication_slot(slot_name, slot.new_name::name) FROM pg_replication_slots
    WHERE slot_name = slot.slot_name AND wal_status <> 'lost' AND NOT EXISTS (
        SELECT FROM pg_replication_slots WHERE slot_name = slot.new_name)
      AND NOT :'is_replaying' -- the end of its WAL is not known yet, so its slot could send commits twice
      AND (NOT pg_is_in_recovery() OR confirmed_flush_lsn <= pg_last_wal_replay_lsn());
    PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = slot.slot_name;
  END LOOP;
END $$
