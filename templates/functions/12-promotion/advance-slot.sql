-- Runs on a provider, and advances a subscriber's slot past the last commit that the subscriber has applied. If this
-- provider has replaced an earlier node, the subscriber's `position` may be an LSN in that node's WAL. So the slot is
-- never advanced beyond the commit with the timestamp `time`. Spock converts a time to an LSN by reading the WAL until
-- it finds a later commit, so an empty transaction is committed first.
-- Writes: an empty transaction, and pg_replication_slot_advance
BEGIN;
SELECT pg_current_xact_id();
COMMIT;
WITH slots AS MATERIALIZED (
  SELECT slot_name, confirmed_flush_lsn,
    least(replayed, coalesce(spock.get_lsn_from_commit_ts(slot_name, to_timestamp(:'time')), '0/0')) AS target
  FROM pg_replication_slots, CAST('0/0'::pg_lsn + :'position'::numeric AS pg_lsn) AS replayed
  WHERE slot_name = :'slot' AND NOT active AND confirmed_flush_lsn < replayed)
SELECT count(pg_replication_slot_advance(slot_name, target)) FROM slots WHERE target > confirmed_flush_lsn
