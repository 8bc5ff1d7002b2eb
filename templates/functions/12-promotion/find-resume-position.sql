-- The position after the last commit from before the promotion that a subscriber has applied. Its own position cannot be
-- trusted: after a crash it is too low, and an old copy of the slot would then send rows twice. Spock searches the WAL
-- up to a later commit, so there has to be one.
-- Writes: an empty transaction
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
SELECT spock.get_lsn_from_commit_ts(('plan_recovery_' || :'peer')::name, to_timestamp(:'time')) - '0/0'
