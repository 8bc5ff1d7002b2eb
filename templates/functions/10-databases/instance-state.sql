-- Returns the state of a Postgres instance:
--   is_primary, timeline, position   its role, and its timeline and position in the WAL
--   history      a checksum of its timeline history file. This tells apart two instances that were promoted
--                separately, and so have the same timeline number but different WAL
--   is_replaying whether it still has WAL to replay, and so may have more commits than it shows. `replay_wait` is the
--                wait event of its startup process
--   commits      {XID: TIME} of the last 20 commits by transaction id, and the last 20 by time. These can differ,
--                because a transaction that Spock applies keeps its commit time from the original node
--   next_xid     the next transaction id
--   replicas     the instances that stream from it
--   slots        the number of its logical replication slots
--   is_read_only whether ALTER SYSTEM has made it read-only, as refuse-writes.sql does
--   awaited_standbys   synchronous_standby_names, if commits on this primary are waiting for a standby to connect
WITH xids AS (
    SELECT n, (n % 4294967296)::text AS id
    FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(next - 100000, next - 1) AS n
    WHERE n % 4294967296 >= 3 AND current_setting('track_commit_timestamp')::boolean),
  commits AS (
    SELECT * FROM xids, extract(epoch FROM pg_xact_commit_timestamp(id::xid)) AS time WHERE time IS NOT NULL),
  latest AS (
    (SELECT * FROM commits ORDER BY n DESC LIMIT 20) UNION (SELECT * FROM commits ORDER BY time DESC LIMIT 20)),
  place AS (
    SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0' AS lsn),
  -- Also read the timeline from the name of the current WAL segment, because the control file keeps the old
  -- timeline for minutes after a switchover.
  segment AS (
    SELECT max(('x' || left(name, 8))::bit(32)::int) AS segment_timeline
    FROM place, CAST(lsn - 1 AS bigint) AS byte, pg_control_init(), pg_ls_dir('pg_wal') AS name
    WHERE name ~* ('^[0-9A-F]{8}' || lpad(to_hex(byte >> 32), 8, '0')
      || lpad(to_hex(byte % 4294967296 / bytes_per_wal_segment), 8, '0') || '$'))
SELECT jsonb_build_object(
  'is_primary', NOT pg_is_in_recovery(),
  'timeline', timeline,
  'position', lsn,
  'history', encode(sha256(pg_read_binary_file(
    format('pg_wal/%s.history', lpad(upper(to_hex(timeline)), 8, '0')), 0, 1000000, true)), 'hex'),
  'is_replaying', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
    AND coalesce(wait_event, '') NOT IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),
  'replay_wait', (SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'),
  'commits', (SELECT jsonb_object_agg(id, time::text) FROM latest),
  'next_xid', pg_snapshot_xmax(pg_current_snapshot())::text::bigint,
  'replicas', ARRAY(SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'),
  'slots', (SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical'),
  'is_read_only', EXISTS (SELECT FROM pg_file_settings
    WHERE (name, setting) IN (('default_transaction_read_only', 'on'), ('spock.readonly', 'all'))
      AND sourcefile LIKE '%/postgresql.auto.conf'),
  'awaited_standbys', (SELECT names FROM current_setting('synchronous_standby_names') AS names, pg_settings
    WHERE names <> '' AND name = 'synchronous_commit' AND NOT pg_is_in_recovery()
      AND (reset_val NOT IN ('off', 'local') OR EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'))
      AND (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum'))
        < coalesce(substring(names, '(\d+) *\(')::int, 1)),
  'has_spock', to_regclass('spock.subscription') IS NOT NULL,
  'is_archiving', current_setting('archive_command') LIKE '%archive-push%')
FROM place, segment, pg_control_checkpoint(), pg_control_recovery(),
  greatest(timeline_id, min_recovery_end_timeline, segment_timeline) AS timeline
