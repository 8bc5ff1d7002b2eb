-- Lists this instance's commits, so that compare-commits.jq can find where two instances have diverged.
-- Both instances get the same parameter `until`, so that they list the same range of transaction ids. It is
-- the next transaction id of the instance that is further behind.
--   shared_range   {XID: [TIME, IS_OWN]} for the 100,000 ids below `until`. TIME is null for a commit that has no
--                  timestamp, as happens to some of Spock's own commits in WAL replay
--   later          how many commits have an id of `until` or higher. The other instance cannot have those. At most two
--                  million ids are read, and `is_complete` says whether that was all of them
-- IS_OWN is false for a commit that Spock has applied from another node. Such a commit is safe, because that node has
-- it.
-- Commits are counted by their distinct times, because the subtransactions of one commit have several ids but one time.
WITH bounds AS (
    SELECT :'until'::bigint AS until, pg_snapshot_xmax(pg_current_snapshot())::text::bigint AS next),
  commits AS (
    SELECT id, id >= until AS is_later, extract(epoch FROM c.timestamp)::text AS time,
      coalesce(c.roident = 0 OR c.roident IN (SELECT roident FROM pg_replication_origin WHERE roname LIKE 'pg\_%'),
        true) AS is_own
    FROM bounds, generate_series(greatest(until - 100000, 3), least(next, until + 2000000) - 1) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
    WHERE id % 4294967296 >= 3
      AND (c.timestamp IS NOT NULL OR coalesce(pg_xact_status(id::text::xid8), 'committed') = 'committed'))
SELECT jsonb_build_object(
  'shared_range', coalesce(jsonb_object_agg(id, jsonb_build_array(time, is_own)) FILTER (WHERE NOT is_later), '{}'),
  'later', jsonb_build_object(
    'own', count(DISTINCT time) FILTER (WHERE is_later AND is_own),
    'received', count(DISTINCT time) FILTER (WHERE is_later AND NOT is_own),
    'is_complete', (SELECT next <= until + 2000000 FROM bounds)))
FROM commits
