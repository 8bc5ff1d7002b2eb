-- Returns how far this node has applied the commits of each provider, as {PROVIDER: {...}}:
--   slot           the name of the subscription's slot on the provider
--   is_listening   the apply worker has been running for at least 30 s, and is waiting for data
--   is_down        Spock reports the subscription as down
--   lsn            the position in the provider's WAL at which the subscription would resume. WAL replay does not
--                  advance this position, so on a replica or after a crash it is too low until the next change arrives
--   replayed_lsn   the provider's highest position that WAL replay has seen. If the provider has been replaced, this
--                  may be a position in the WAL of the earlier node with that name
--   recorded_lsn   the position according to spock.progress, which may belong to such an earlier node too
--   committed_at   the time of the last applied commit according to spock.progress, which can miss the final second
--   last_applied   the exact time of that commit, or null if the commit is not among the node's recent transactions
--   received_until, received_at_least   an upper and a lower bound for that time. Both equal last_applied if known
WITH applied AS (
    SELECT c.roident, max(c.timestamp) AS at
    FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 100000, 3), next) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
    WHERE current_setting('track_commit_timestamp')::boolean GROUP BY 1)
SELECT jsonb_object_agg(n.node_name, jsonb_build_object(
  'slot', s.sub_slot_name, 'lsn', coalesce(o.remote_lsn, '0/0') - '0/0',
  'is_listening', EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = format('spock apply %s:%s', datid, s.sub_id)
    AND wait_event_type = 'Extension' AND backend_start < now() - interval '30 s'),
  'is_down', CASE WHEN NOT pg_is_in_recovery() THEN
    EXISTS (SELECT FROM spock.sub_show_status() WHERE subscription_name = s.sub_name AND status = 'down') END,
  'is_stopped_by_exception', NOT s.sub_enabled AND current_setting('spock.exception_behaviour', true) = 'sub_disable'
    AND EXISTS (SELECT FROM spock.exception_log WHERE operation = 'SUB_DISABLE' AND strpos(error_message, s.sub_name) > 0),
  'replayed_lsn', (SELECT remote_lsn - '0/0' FROM pg_replication_origin_status WHERE local_id = n.node_id),
  'recorded_lsn', coalesce(to_jsonb(p)->>'remote_commit_lsn', to_jsonb(p)->>'remote_lsn')::pg_lsn - '0/0',
  'committed_at', p.remote_commit_ts, 'last_applied', extract(epoch FROM a.at)::text,
  'received_at_least', coalesce(extract(epoch FROM coalesce(a.at,
    greatest(p.remote_commit_ts, pg_xact_commit_timestamp(s.xmin)))), 0)::text,
  'received_until', coalesce(extract(epoch FROM coalesce(a.at,
    greatest(p.remote_commit_ts + interval '5 s', pg_xact_commit_timestamp(s.xmin)))), 0)::text))
FROM spock.subscription s
JOIN spock.node n ON n.node_id = s.sub_origin
LEFT JOIN spock.progress p ON p.node_id = s.sub_target AND p.remote_node_id = s.sub_origin
LEFT JOIN pg_replication_origin_status o ON o.external_id = s.sub_slot_name
LEFT JOIN applied a ON a.roident = n.node_id
