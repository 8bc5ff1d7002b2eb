-- Returns the facts that decide whether this instance is ready for the next failure:
--   etcd_hosts       the etcd endpoints in its patroni.yaml. The rest of that file, which has secrets, is not returned
--   ready_slots      the logical slots that would survive a promotion. A replica's copy of a slot does not survive
--                    until its initial synchronization has finished
--   lacks_snapshots  true if a failover could skip commits because spock.failover_slots_database is empty.
--                    Spock then copies the slots to a replica without a consistent snapshot
--   awaited_slots    set if logical replication is waiting for disconnected standbys. `setting` is the
--                    parameter that lists the standbys' slots. `absent` has the inactive slots in that
--                    list, and `others` has the active ones
WITH slots AS (SELECT * FROM pg_replication_slots WHERE database = current_database()),
  standbys AS (
    SELECT name AS setting, string_agg(slot[1], ', ') FILTER (WHERE active IS NOT true) AS absent,
      coalesce(string_agg(quote_literal(slot[1]), ', ') FILTER (WHERE active), quote_literal('')) AS others
    FROM pg_settings, regexp_matches(lower(setting), '\w+', 'g') AS slot
    LEFT JOIN pg_replication_slots ON slot_name = slot[1]
    WHERE name IN ('spock.pg_standby_slot_names', 'synchronized_standby_slots') GROUP BY name
    -- Postgres waits for all listed standbys. Spock needs only standby_slots_min_confirmed of them, if set.
    HAVING name = 'synchronized_standby_slots' OR count(*) FILTER (WHERE active)
      < coalesce(nullif(current_setting('spock.standby_slots_min_confirmed', true)::int, -1), count(*)))
SELECT jsonb_build_object(
  'etcd_hosts', (SELECT array_agg(host[1])
    FROM regexp_replace(current_setting('data_directory'), '/data/pgdata$', '') AS directory,
      pg_read_file(directory || '/configs/patroni.yaml', 0, 1000000, true) AS config,
      regexp_matches(substring(config, '(?n)^etcd3:\n(?: .*\n)* +hosts:((?:\n +- .*)+)'), '[][\w.:-]+:\d+', 'g') AS host),
  'ready_slots', ARRAY(SELECT slot_name FROM slots
    WHERE confirmed_flush_lsn IS NOT NULL AND NOT temporary AND wal_status <> 'lost'),
  'invalid_slots', ARRAY(SELECT slot_name FROM slots WHERE wal_status = 'lost'),
  'has_feedback', current_setting('hot_standby_feedback')::boolean,
  'lacks_snapshots', current_setting('spock.failover_slots_database', true) = ''
    AND current_setting('server_version_num')::int >= 160000
    AND current_setting('sync_replication_slots', true) IS DISTINCT FROM 'on',
  'hides_discards', current_setting('spock.exception_logging', true) = 'none',
  'awaited_slots', (SELECT to_jsonb(standbys) FROM standbys WHERE absent IS NOT NULL LIMIT 1))
