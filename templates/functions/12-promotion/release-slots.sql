-- Terminates any process that is using one of a replica's Spock slots, so that the slots can be renamed. That is
-- usually the Spock worker that is making the first copy of a slot from the primary. Its unfinished slot disappears
-- when it exits. If the worker is blocked on a dead connection, it may not exit.
-- Writes: pg_terminate_backend
DO $$ BEGIN
  PERFORM pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots AS slot
  WHERE pg_is_in_recovery() AND database = current_database() AND slot_name LIKE 'spk\_%'
    AND NOT to_jsonb(slot) @> '{"synced": true}';
END $$
