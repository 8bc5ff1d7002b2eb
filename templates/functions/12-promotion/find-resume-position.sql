-- Runs on a promoted primary, and returns the LSN at which the subscriber `peer` should resume. That LSN is
-- just after the last commit that both nodes have, whose timestamp is the parameter `time`. Resuming at a
-- stored position could send rows twice: the subscriber's own LSN is too low after a crash, and the primary's
-- copy of the slot may be behind. An empty transaction is committed first, because Spock can convert a time to
-- an LSN only if the slot's WAL has a later commit. Returns no row if the slot is missing or invalid, because
-- there is then no WAL to read.
-- Writes: an empty transaction
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
SELECT spock.get_lsn_from_commit_ts(('plan_recovery_' || :'peer')::name, to_timestamp(:'time')) - '0/0'
FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer' AND wal_status IS DISTINCT FROM 'lost'
