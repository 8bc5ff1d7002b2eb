-- Returns the reason why this replica's Spock slots cannot be renamed before its promotion, or an empty string. A slot
-- is renamed by copying it and dropping the original. Postgres cannot drop a slot that is in use, or that it
-- synchronizes from the primary.
SELECT to_jsonb(coalesce(
  (SELECT 'it runs Spock ' || extversion FROM pg_extension WHERE extname = 'spock' AND extversion !~ '^[1-5][.]'),
  (SELECT 'Postgres synchronizes them' FROM pg_replication_slots AS slot
    WHERE pg_is_in_recovery() AND database = current_database() AND to_jsonb(slot) @> '{"synced": true}' LIMIT 1),
  (SELECT 'the process that copies them from the lost primary does not exit. Restart that instance to end it'
    FROM pg_replication_slots
    WHERE pg_is_in_recovery() AND database = current_database() AND slot_name LIKE 'spk\_%' AND active LIMIT 1), ''))
