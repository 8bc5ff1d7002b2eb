-- Spock holds a replica's slot while it makes its first copy from the primary. That copy goes with its process, unless the
-- process is blocked on a dead connection.
-- Writes: pg_terminate_backend
DO $$ BEGIN
  PERFORM pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots AS slot
  WHERE pg_is_in_recovery() AND database = current_database() AND slot_name LIKE 'spk\_%'
    AND NOT to_jsonb(slot) @> '{"synced": true}';
END $$
