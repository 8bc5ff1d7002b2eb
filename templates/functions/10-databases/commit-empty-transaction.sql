-- On a primary, commits a transaction that changes no data but is replicated by Spock. The transaction contains a
-- logical decoding message, because a completely empty transaction would not be sent to subscribers.
-- Writes: a message in the WAL
SELECT to_jsonb(pg_logical_emit_message(true, 'plan-recovery', '')) WHERE NOT pg_is_in_recovery()
