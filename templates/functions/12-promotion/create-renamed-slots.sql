-- Creates a replication slot for each node in the parameter `peers`, unless the slot exists. The slot gets the
-- temporary name plan_recovery_PEER, so it retains WAL but its subscriber cannot connect to it yet.
-- Writes: pg_create_logical_replication_slot
SELECT pg_create_logical_replication_slot(('plan_recovery_' || peer)::name, 'spock_output')
FROM jsonb_array_elements_text(:'peers') AS peer
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || peer)
