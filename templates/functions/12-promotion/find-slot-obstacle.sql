-- Why this replica's slots cannot be parked, or an empty string. Postgres lets nobody drop one that it synchronizes.
SELECT to_jsonb(coalesce(
  (SELECT 'it runs Spock ' || extversion FROM pg_extension WHERE extname = 'spock' AND extversion !~ '^[1-5][.]'),
  (SELECT 'Postgres synchronizes them' FROM pg_replication_slots AS slot
    WHERE pg_is_in_recovery() AND database = current_database() AND to_jsonb(slot) @> '{"synced": true}' LIMIT 1),
  (SELECT 'the process that copies them from the lost primary does not exit. Restart that instance to end it'
    FROM pg_replication_slots
    WHERE pg_is_in_recovery() AND database = current_database() AND slot_name LIKE 'spk\_%' AND active LIMIT 1), ''))
