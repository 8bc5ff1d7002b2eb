-- Moves a slot past the last commit that its subscriber has. The subscriber's `position` may be in the WAL of a node that
-- this one has replaced, so the commit's `time` limits it. Spock searches up to a later commit, so there has to be one.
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
