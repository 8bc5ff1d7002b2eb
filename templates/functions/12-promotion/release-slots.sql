-- Terminates any process that is using one of a replica's Spock slots. The Spock worker that copies slots from the
-- primary keeps a slot in use during the first copy, and the unfinished slot disappears when that worker exits. A
-- worker that is blocked on a dead connection may not exit.
-- Writes: pg_terminate_backend
DO $$ BEGIN
  PERFORM pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots AS slot
  WHERE pg_is_in_recovery() AND database = current_database() AND slot_name LIKE 'spk\_%'
    AND NOT to_jsonb(slot) @> '{"synced": true}';
END $$
