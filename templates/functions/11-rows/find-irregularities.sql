-- Looks for signs that this node has skipped or repeated commits since its rows were last compared. Reads no
-- application table.
--   has_discards   Spock has discarded transactions
--   recent_from    the start of the incident by this node's clock, or the last comparison if that is later
--   replayed       the range of transaction IDs that may have been applied twice after a crash or promotion, or null.
--                  It is empty if this incident had a crash that is too far back to search
--   timelines      the timelines that have begun since one day before the outage, with their history files' checksums.
--                  A node with replicas stops committing when quorum is lost. So the outage is dated by the node's
--                  last own commit before the recovery, which is found by sampling
--   is_copy        this instance's data began as a copy of another instance or of a backup
--
-- A replicated commit keeps its original commit time. So a commit that was applied twice shows up as a repeated commit
-- time, typically out of order. A repeated time is only a suspicion, for these reasons:
-- - Spock also repeats the latest commit time whenever it saves its progress. So only the WAL can tell whether the last
--   commit before a crash was applied twice.
-- - Postgres remembers only its latest crash, so every repeat since the start of the incident is suspect. The node's
--   own commits are used to find that start, because replicated commits carry the time of another node's clock.
-- - With delta-apply columns, any conflict also repeats an old time. So in a database with such columns, a repeat
--   counts only if the crash lies between the two commits.
WITH since AS (SELECT coalesce(nullif(:'checked', '')::timestamptz, '-infinity') AS at),
  incident AS (SELECT now() - :'incident_age'::bigint * interval '1 s' AS began),
  outage AS (
    SELECT coalesce((SELECT timestamp FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
        generate_series(next, greatest(next - 10000000, 3), -100) AS id,
        pg_xact_commit_timestamp_origin(id::text::xid8::xid)
      WHERE current_setting('track_commit_timestamp')::boolean AND roident = 0 AND timestamp < began LIMIT 1), began) AS at
    FROM incident),
  crash AS ( -- a crash resets the statistics
    SELECT ended AS at, least(ended, greatest(began, since.at)) AS earliest,
      ended > began - interval '1 day' AS is_recent
    FROM pg_stat_bgwriter, greatest(stats_reset, pg_last_xact_replay_timestamp()) AS ended, since, incident
    WHERE ended > since.at),
  commits AS (
    SELECT id, roident, timestamp, row_number() OVER (PARTITION BY roident ORDER BY id) AS place
    FROM crash, CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 1000000, 3), next) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid)),
  own AS (
    SELECT max(id) FILTER (WHERE timestamp <= earliest) AS last_before,
      min(id) FILTER (WHERE timestamp > at) AS first_after
    FROM commits, crash WHERE roident = 0),
  repeated AS (
    SELECT timestamp, min(id) AS first, max(id) AS last, max(place) - min(place) >= count(*) AS has_come_back
    FROM commits WHERE roident IN (SELECT node_id FROM spock.node) GROUP BY roident, timestamp HAVING count(*) > 1),
  suspects AS (
    SELECT first, last FROM repeated, crash, own
    WHERE has_come_back AND NOT EXISTS (SELECT FROM pg_attribute WHERE attoptions::text ~ 'delta_apply_function')
      OR (is_recent OR has_come_back) AND last > coalesce(last_before, 0)
        AND (timestamp <= at OR is_recent AND (first < first_after OR first_after IS NULL)))
SELECT jsonb_build_object(
  'has_discards', EXISTS (SELECT FROM spock.exception_log, since WHERE retry_errored_at > at),
  'recent_from', (SELECT greatest(began, at) FROM incident, since),
  'timelines', ARRAY(SELECT jsonb_build_object('timeline', ('x' || left(name, 8))::bit(32)::int,
      'history', encode(sha256(pg_read_binary_file('pg_wal/' || name)), 'hex'))
    FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{8}[.]history$' AND modification > (SELECT at FROM outage) - interval '1 day'
    ORDER BY name),
  'is_copy', (pg_stat_file('backup_label.old', true)).size IS NOT NULL,
  'replayed', CASE
    WHEN (SELECT is_recent AND last_before IS NULL FROM crash, own)
      AND (SELECT count(*) > 1000000 FROM commits) THEN '{}'
    ELSE (SELECT ARRAY[min(first), max(last)] FROM suspects HAVING count(*) > 0) END)
