-- Runs on a promoted primary, and returns the LSN at which subscriber `peer` should resume. That is just after the
-- commit at `time`, the last one that both nodes have. Neither stored position can be used instead: the subscriber's
-- own LSN is too low after a crash, and the primary's copy of the slot may be behind. Either would send rows twice.
-- Spock converts a time to an LSN by reading the slot's WAL until it finds a later commit, so an empty transaction is
-- committed first. Returns no row if the slot is missing or invalid, because there is then no WAL to read.
-- Writes: an empty transaction
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
SELECT spock.get_lsn_from_commit_ts(('plan_recovery_' || :'peer')::name, to_timestamp(:'time')) - '0/0'
FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer' AND wal_status IS DISTINCT FROM 'lost'
