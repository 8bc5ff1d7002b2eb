-- Lets a subscriber resume replication after a promotion, by renaming its slot from the temporary name
-- plan_recovery_PEER back to `slot`, the name that the subscriber connects to. The temporary slot is dropped without a
-- copy if `slot` is empty, or if Postgres has invalidated it for retaining too much WAL.
-- Writes: pg_copy_logical_replication_slot and pg_drop_replication_slot
SELECT pg_copy_logical_replication_slot(slot_name, :'slot') FROM pg_replication_slots
WHERE slot_name = 'plan_recovery_' || :'peer' AND :'slot' <> '' AND wal_status IS DISTINCT FROM 'lost'
  AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = :'slot');
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer'
