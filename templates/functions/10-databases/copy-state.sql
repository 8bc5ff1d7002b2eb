-- Returns the progress of Spock's initial copy to this new node:
--   size_mb          the size of its database
--   applied_mb       the sum of the positions that it has reached in the WAL of the other nodes
--   initialized_at   the Unix time of its initdb
--   is_down          whether a subscription is down, which means that it has no worker
--   has_failed       whether such a subscription has stopped in a step of the copy that Spock cannot retry
--   errors           if a subscription is down, the last three distinct errors in the Postgres log. Follow-on errors
--                    are left out. Spock and pg_restore quote the original error inside their own messages, so only
--                    the innermost error of a line is kept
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
