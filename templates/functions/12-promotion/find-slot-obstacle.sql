-- Why this replica's slots cannot be parked, or an empty string. Postgres lets nobody drop one that it synchronizes.
SELECT to_jsonb(coalesce(
  (SELECT 'it runs Spock ' || extversion FROM pg_extension WHERE extname = 'spock' AND extversion !~ '^[1-5][.]'),
  (SELECT 'Postgres synchronizes them' FROM pg_replication_slots AS slot
    WHERE pg_is_in_recovery() AND database = current_database() AND to_jsonb(slot) @> '{"synced": true}' LIMIT 1), ''))
