-- How far the copy of a new node has got:
--   size_mb, applied_mb   the size of its database, and the WAL of other nodes that it has got past
--   initialized_at        the Unix time of its initdb
--   is_down               a subscription has no worker
--   has_failed            that is in a step which Spock cannot repeat
--   errors                the last three different ones in its log, without those that merely follow from another. Spock and
--                         pg_restore quote the cause inside their own
WITH down AS (
    SELECT sync_status FROM spock.sub_show_status() JOIN spock.subscription ON sub_name = subscription_name
    JOIN spock.local_sync_status ON sync_subid = sub_id AND sync_relname IS NULL WHERE status = 'down'),
  errors AS (
    SELECT left(found[1], 200) AS text, min(number) AS first
    FROM pg_current_logfile() AS file, pg_stat_file(file),
      regexp_matches(encode(pg_read_binary_file(file, greatest(size - 1000000, 0), 1000000), 'escape'),
        '^.*(?:ERROR|error): +(.*)$', 'gn') WITH ORDINALITY AS lines (found, number)
    WHERE EXISTS (TABLE down) AND found[1] !~ 'nonrecoverable step|transaction is aborted|^table copy failed'
    GROUP BY 1 ORDER BY first DESC LIMIT 3)
SELECT jsonb_build_object(
  'size_mb', pg_database_size(current_database()) / 1000000,
  'applied_mb', (SELECT floor(sum(remote_lsn - '0/0') / 1e6) FROM pg_replication_origin_status),
  'initialized_at', (SELECT system_identifier >> 32 & 4294967295 FROM pg_control_system()),
  'is_down', EXISTS (TABLE down),
  'has_failed', EXISTS (SELECT FROM down WHERE sync_status IN ('s', 'd', 'c')),
  'errors', ARRAY(SELECT text FROM errors ORDER BY first))
