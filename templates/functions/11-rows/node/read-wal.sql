-- Defines `examine_commits`, which looks up certain commits in this node's WAL. It finds the tables that they wrote to,
-- and the keys that they deleted. That shows what another node lacks if it has missed those commits.
-- Writes: temporary tables
CREATE TEMP TABLE commits (xid xid, at timestamptz);
CREATE TEMP TABLE records AS SELECT *, now() AS at FROM pg_temp.list_records(NULL, NULL) WITH NO DATA;

-- Lists the subtransactions whose origin is misleading, so that the functions below can ignore them. Spock
-- starts one when it applies a delta (a replicated amount) to a newer local row. That subtransaction gets
-- the origin and commit time of the local row, not of the replicated transaction.
CREATE TEMP VIEW merges AS SELECT xid FROM records WHERE record_type = 'SUBTRANS_TS';

-- Fills the table `commits` with the transactions that the node `origin` committed between two times. Returns false
-- if the search reached its limit of 20 million transactions first.
CREATE FUNCTION pg_temp.find_commits(origin oid, after timestamptz, before timestamptz) RETURNS boolean
LANGUAGE plpgsql AS $$
DECLARE
  last bigint := pg_snapshot_xmax(pg_current_snapshot())::text;
  oldest bigint := greatest(3, last - age(oldest_commit_ts_xid)) FROM pg_control_checkpoint();
  is_past boolean;
BEGIN
  FOR block IN 1..200 LOOP
    WITH own AS (
        SELECT xid, timestamp FROM generate_series(last - 99999, last) AS id,
          CAST(greatest(id, 3)::text::xid8 AS xid) AS xid, pg_xact_commit_timestamp_origin(xid)
        WHERE id >= 3 AND roident = origin),
      kept AS (INSERT INTO commits SELECT * FROM own WHERE timestamp > after AND timestamp <= before)
    SELECT max(timestamp) <= after INTO is_past FROM own;
    last := last - 100000;
    IF is_past OR last < oldest THEN RETURN true; END IF;
  END LOOP;
  RETURN false;
END $$;

-- Fills the table `commits` with the transactions that may have been applied twice. Such a transaction has the same
-- origin and commit time as an earlier one. The arguments are the range of transaction IDs to search.
CREATE FUNCTION pg_temp.find_repeated_commits(first bigint, last bigint) RETURNS boolean LANGUAGE sql AS $$
  INSERT INTO commits SELECT unnest((array_agg(xid ORDER BY id))[2:]), timestamp
  FROM generate_series(first, last) AS id, CAST(id::text::xid8 AS xid) AS xid, pg_xact_commit_timestamp_origin(xid)
  WHERE roident <> 0 GROUP BY roident, timestamp;
  SELECT true $$;

-- Copies the WAL records of the transactions in the table `commits` to the table `records`. Returns whether all
-- were found. The search starts at the likeliest WAL segment, and moves outward until it has seen:
-- - a record from before the first transaction
-- - a record of the last transaction
-- - a commit record for every commit time. (Transaction IDs would not do: a subtransaction has no commit record.)
CREATE FUNCTION pg_temp.load_wal_records(origin oid) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  first_age int := max(age(xid)) FROM commits;
  last_age int := min(age(xid)) FROM commits;
  deadline timestamptz := clock_timestamp() + interval '2 min';
  near pg_lsn; segment segments; has_start boolean := false; has_end boolean := false;
BEGIN
  FOR segment IN SELECT * FROM segments ORDER BY first LOOP
    EXIT WHEN near IS NOT NULL AND EXISTS (
      SELECT FROM pg_temp.list_records(segment.first, least(segment.first + 32768, pg_current_wal_flush_lsn()))
      WHERE age(xid) <= first_age);
    near := segment.first;
  END LOOP;
  FOR segment IN SELECT * FROM segments ORDER BY abs(first - near), first DESC LOOP
    WITH all_records AS (
        SELECT * FROM pg_temp.list_records(segment.first, least(segment.next + 65536, pg_current_wal_flush_lsn()))
        WHERE start_lsn < segment.next AND resource_manager ~ '^(Heap2?|Transaction|CommitTs|Standby|LogicalMessage)$'),
      kept AS (INSERT INTO records SELECT all_records.*, at FROM all_records JOIN commits USING (xid))
    SELECT has_start OR EXISTS (SELECT FROM all_records WHERE CASE record_type
      WHEN 'RUNNING_XACTS' THEN age(substring(description FROM 'nextXid ([0-9]+)')::xid) >= first_age
      -- Spock applies an origin's commits in order, so the search need not go back beyond an older one.
      WHEN 'COMMIT' THEN origin <> 0 AND age(xid) > first_age AND (pg_xact_commit_timestamp_origin(xid)).roident = origin
    END), has_end OR EXISTS (SELECT FROM all_records WHERE age(xid) <= last_age) INTO has_start, has_end;
    IF has_start AND has_end AND NOT EXISTS (
      SELECT at FROM commits WHERE xid NOT IN (TABLE merges)
      EXCEPT SELECT at FROM records WHERE record_type IN ('COMMIT', 'COMMIT_PREPARED')
    ) THEN RETURN true; END IF;
    EXIT WHEN clock_timestamp() > deadline;
  END LOOP;
  RETURN false;
END $$;

-- Returns the old key from the WAL record of a delete, or of an update that changes the key. pg_walinspect does not
-- show the end of the record, where the key is. So the key is read from the WAL file, skipping the page headers.
CREATE FUNCTION pg_temp.read_old_key(r records) RETURNS bytea LANGUAGE sql AS $$
  SELECT substr(string_agg(pg_read_binary_file(path, (low - first)::bigint, (high - low)::bigint),
      '' ORDER BY page), r.record_length - length + 1, length)
  FROM CAST(r.main_data_length - CASE r.record_type WHEN 'DELETE' THEN 8 ELSE 14 END AS int) AS length,
    CAST(current_setting('wal_block_size') AS int) AS size,
    generate_series(div(r.start_lsn - '0/0', size), div(r.end_lsn - '0/1', size)) AS number,
    CAST('0/0'::pg_lsn + number * size AS pg_lsn) AS page JOIN segments ON page >= first AND page < next,
    greatest(r.start_lsn, page + CASE page WHEN first THEN 40 ELSE 24 END) AS low,
    least(r.end_lsn, page + size) AS high
  GROUP BY length HAVING length > 0 $$;

-- Returns what the transactions in the table `commits` have changed, and when. Each result row has a `kind`:
--   written   a table that the transactions have written to
--   deleted   a key that they have deleted, in its on-disk form
--   doubt     a reason why this result may be incomplete
--   ddl       the time at which the origin queued the first of their schema changes, if they have any
CREATE FUNCTION pg_temp.examine_commits(origin oid)
RETURNS TABLE (kind text, name text, detail text, at timestamptz)
LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (TABLE commits) THEN RETURN; END IF;
  -- Spock keeps each schema change that it has sent or applied in its queue, so this needs no WAL.
  RETURN QUERY SELECT 'ddl', NULL, NULL, min(queued_at) FROM spock.queue
  WHERE message_type IN ('Q', 'D') AND xmin IN (SELECT xid FROM commits) HAVING count(*) > 0;
  IF NOT pg_temp.load_wal_records(origin) THEN
    RETURN QUERY SELECT 'doubt', NULL, 'are no longer all in the WAL', now();
  END IF;
  RETURN QUERY
  WITH changes AS (
      SELECT r, pg_filenode_relation(place[1]::oid, place[3]::oid) AS relation
      FROM records AS r, string_to_array(substring(block_ref FROM 'rel ([0-9/]+)'), '/') AS place
      WHERE record_type ~ 'INSERT|UPDATE|DELETE' AND xid NOT IN (TABLE merges)
        AND place[2]::oid = (SELECT oid FROM pg_database WHERE datname = current_database())),
    -- Keep only the deletes that replicate. Some local deletes do not, such as those in Spock's repair mode.
    deletes AS (
      SELECT t, (r).at, pg_temp.read_old_key(r) AS tuple FROM changes JOIN tables AS t ON id = relation
      WHERE (r).main_data_length > CASE (r).record_type WHEN 'DELETE' THEN 8 ELSE 14 END AND (r).record_type !~ 'INSERT'
        AND (origin <> 0 OR t.has_deletes AND NOT t.has_filter
          AND (r).xid NOT IN (SELECT xid FROM records WHERE resource_manager = 'LogicalMessage')))
  SELECT 'written', relation::text, NULL, min((r).at) FROM changes JOIN pg_class ON oid = relation
  WHERE relation IN (SELECT id FROM tables) OR origin <> 0 AND relkind = 'r'
    AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'spock') GROUP BY relation
  -- Spock may apply a delta in a subtransaction. So if a replicated commit has subtransactions, count every
  -- table with delta-apply columns as written.
  UNION ALL SELECT 'written', t.name, NULL, min(r.at) FROM tables AS t, records AS r
  WHERE has_deltas AND record_type = 'COMMIT' AND description ~ 'subxacts:.*origin:' GROUP BY t.name
  UNION ALL SELECT 'deleted', (t).name, pg_temp.encode_wal_key(t, tuple), deletes.at FROM deletes
  WHERE (t).has_portable_key
  UNION ALL (
    SELECT 'doubt', NULL, format('have deleted rows of %s, whose type of key cannot be read from the WAL', (t).name), now()
    FROM deletes WHERE NOT (t).has_portable_key
    UNION SELECT 'doubt', NULL, 'have changed a table that has since been rewritten or dropped', now()
    FROM changes WHERE relation IS NULL
    UNION SELECT 'doubt', NULL, 'include a schema change', now() FROM changes WHERE relation = to_regclass('spock.queue')
    UNION SELECT 'doubt', NULL, 'include a TRUNCATE', now() FROM records WHERE record_type = 'TRUNCATE');
EXCEPTION WHEN OTHERS THEN
  RETURN QUERY SELECT 'doubt', NULL, format('could not be read from the WAL (%s)', SQLERRM), now();
END $$;
