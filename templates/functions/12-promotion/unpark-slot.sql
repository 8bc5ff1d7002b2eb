-- Gives a parked slot the name that its subscriber asks for. Without a name, or if a limit on its WAL has invalidated
-- it, it is only dropped.
-- Writes: pg_copy_logical_replication_slot and pg_drop_replication_slot
SELECT pg_copy_logical_replication_slot(slot_name, :'slot') FROM pg_replication_slots
WHERE slot_name = 'plan_recovery_' || :'peer' AND :'slot' <> '' AND wal_status IS DISTINCT FROM 'lost'
  AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = :'slot');
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer'
