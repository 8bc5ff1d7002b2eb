-- Lets a subscriber resume replication after a promotion. Renames its slot from the temporary name
-- plan_recovery_PEER back to the normal name, which is the parameter `slot`. Drops the slot instead if
-- `slot` is empty, or if Postgres has invalidated the slot for retaining too much WAL.
-- Writes: pg_copy_logical_replication_slot and pg_drop_replication_slot
SELECT pg_copy_logical_replication_slot(slot_name, :'slot') FROM pg_replication_slots
WHERE slot_name = 'plan_recovery_' || :'peer' AND :'slot' <> '' AND wal_status IS DISTINCT FROM 'lost'
  AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = :'slot');
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer'
