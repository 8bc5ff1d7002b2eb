-- Commits a transaction that Spock replicates, on a primary. One without a message would not be sent.
-- Writes: a message in the WAL
SELECT to_jsonb(pg_logical_emit_message(true, 'plan-recovery', '')) WHERE NOT pg_is_in_recovery()
