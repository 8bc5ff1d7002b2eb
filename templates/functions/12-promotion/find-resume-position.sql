-- Returns the LSN at which the subscriber `peer` should resume replication. Runs on a promoted primary. The
-- parameter `time` is the timestamp of the last commit that both nodes have. The result is the LSN just
-- after that commit. Returns no row if the slot is missing or invalid, because there is then no WAL to
-- read.
-- The stored positions are not used, because they could send rows twice. The subscriber's own LSN is too
-- low after a crash, and the primary's copy of the slot may be behind.
-- An empty transaction is committed first, because Spock can convert a time to an LSN only if the slot's
-- WAL has a later commit.
-- Writes: an empty transaction
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
SELECT spock.get_lsn_from_commit_ts(('plan_recovery_' || :'peer')::name, to_timestamp(:'time')) - '0/0'
FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer' AND wal_status IS DISTINCT FROM 'lost'
