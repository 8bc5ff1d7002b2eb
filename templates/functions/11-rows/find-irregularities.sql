-- What has gone wrong with this node's replication since its rows were last compared. It reads no application table.
--   has_discards   Spock has discarded transactions
--   replayed       after a crash or a promotion, the range of transactions in which commits may have been applied
--                  twice, or null. It is empty if the crash is recent, but too far back to tell
--
-- A commit's time then appears again after later ones. Spock also repeats the latest time whenever it saves its progress,
-- so for the last commit before the crash, only the WAL can tell. Which one that was is unknown, because its origin may
-- have gone on writing. But it is repeated after this node's own last commit.
WITH since AS (SELECT coalesce(nullif(:'checked', '')::timestamptz, '-infinity') AS at),
  crash AS ( -- it resets the statistics
    SELECT ended AS at, ended > now() - interval '1 day' AS is_recent
    FROM pg_stat_bgwriter, greatest(stats_reset, pg_last_xact_replay_timestamp()) AS ended, since
    WHERE ended > since.at),
  commits AS (
    SELECT id, roident, timestamp, row_number() OVER (PARTITION BY roident ORDER BY id) AS place
    FROM crash, CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 1000000, 3), next) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid)),
  last_own AS (SELECT coalesce(max(id), 0) AS id FROM commits, crash WHERE roident = 0 AND timestamp <= at),
  repeated AS (
    SELECT min(id) AS first, max(id) AS last, max(place) - min(place) >= count(*) AS has_come_back,
      is_recent AND timestamp <= at AND max(id) > (SELECT id FROM last_own) AS may_span_crash
    FROM commits, crash WHERE roident IN (SELECT node_id FROM spock.node)
    GROUP BY roident, timestamp, at, is_recent HAVING count(*) > 1)
SELECT jsonb_build_object(
  'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
  'replayed', CASE
    WHEN (SELECT count(*) > 1000000 AND every(roident <> 0 OR timestamp > at)
      FROM commits, crash WHERE is_recent) THEN '{}'
    ELSE (SELECT ARRAY[min(first), max(last)] FROM repeated
      WHERE has_come_back OR may_span_crash HAVING count(*) > 0) END)
