-- Whether Postgres itself keeps this replica's slots in step with its primary's. It then lets nobody drop them.
SELECT to_jsonb(EXISTS (SELECT FROM pg_replication_slots AS slot
  WHERE pg_is_in_recovery() AND database = current_database() AND to_jsonb(slot) @> '{"synced": true}'))
