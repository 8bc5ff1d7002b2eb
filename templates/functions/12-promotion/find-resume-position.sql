-- The position after the last commit from before the promotion that a subscriber has applied. Its own position cannot be
-- trusted: after a crash it is too low, and an old copy of the slot would then send rows twice. Spock searches the WAL
-- up to a later commit, so there has to be one. Without a valid slot there is no WAL to search, and no result.
-- Writes: an empty transaction
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
SELECT spock.get_lsn_from_commit_ts(('plan_recovery_' || :'peer')::name, to_timestamp(:'time')) - '0/0'
FROM pg_replication_slots WHERE slot_name = 'plan_recovery_' || :'peer' AND wal_status IS DISTINCT FROM 'lost'
