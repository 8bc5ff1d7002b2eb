-- Runs on a provider, and advances a subscriber's slot past the last commit that the subscriber has
-- applied. The parameters `position` and `time` are that commit's LSN and timestamp. The slot stops at
-- whichever comes first. The LSN alone is unsafe, because it may come from an earlier node with this
-- provider's name.
-- An empty transaction is committed first, because Spock can convert a time to an LSN only if the WAL has a
-- later commit.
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
