-- Drops the slot that a promotion has kept, under a temporary name, for the subscriber `peer`.
-- Writes: pg_drop_replication_slot
SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer'
