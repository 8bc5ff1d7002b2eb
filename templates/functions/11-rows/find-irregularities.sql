-- What has gone wrong with this node's replication since its rows were last compared. It reads no application table.
--   has_discards   Spock has discarded transactions
--   replayed       after a crash or a promotion, the range of transactions that may have applied commits for the
--                  second time, or null. It is empty if the crash is recent, but too far back to tell
--
-- A commit's time then appears again after later ones. Spock also repeats the latest time whenever it saves its progress,
-- so for the last commit before the crash, only the WAL can tell.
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
  times AS (
    SELECT (array_agg(id ORDER BY id))[2:] AS repeats, max(place) - min(place) >= count(*) AS has_come_back,
      is_recent AND timestamp = max(timestamp) FILTER (WHERE timestamp <= at) OVER (PARTITION BY roident) AS is_last
    FROM commits, crash WHERE roident IN (SELECT node_id FROM spock.node)
    GROUP BY roident, timestamp, at, is_recent)
SELECT jsonb_build_object(
  'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
  'replayed', CASE
    WHEN (SELECT count(*) > 1000000 AND every(roident <> 0 OR timestamp > at)
      FROM commits, crash WHERE is_recent) THEN '{}'
    ELSE (SELECT ARRAY[min(id), max(id)] FROM times, unnest(repeats) AS id
      WHERE has_come_back OR is_last AND cardinality(repeats) > 1 HAVING count(*) > 0) END)
