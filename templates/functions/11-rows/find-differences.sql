-- Defines `compare`, which fills `differences` with the rows that replication will not make equal.
--
-- The nodes first compare checksums of buckets of about 100 rows. The rows of the buckets that differ are then read three
-- times, and the nodes catch up in between. A change that was merely on its way has arrived by then. So a row counts only
-- if it differs each time, and one node's version of it has not moved.
-- Writes: temporary tables
CREATE TEMP TABLE readings (round int, node text, key text, copy bigint, hash text, others text, is_shared boolean,
  origin_id oid, is_own boolean, is_replayed boolean, at timestamptz, address text);
CREATE INDEX ON readings USING hash (key);
CREATE TEMP TABLE differences (name text, key text, node text, action text, others text, at timestamptz,
  address text);
CREATE TEMP TABLE repairs (node text, action text, rows bigint, error text);
CREATE TEMP TABLE inserted (name text, key text, node text);
CREATE INDEX ON inserted USING hash (key);

-- The SQL for a text array that has an expression for each of these columns. Their own collations might
-- conflict, or ignore case.
CREATE FUNCTION pg_temp.map_columns(columns text[], expression text) RETURNS text LANGUAGE sql AS $$
  SELECT format('ARRAY[%s]::text[]', string_agg(format(expression, name) || ' COLLATE "default"', ', '))
  FROM unnest(columns) AS name $$;

-- The SQL for the values of these columns as a list of literals.
CREATE FUNCTION pg_temp.list_values(columns text[]) RETURNS text LANGUAGE sql AS $$
  SELECT format('array_to_string(%s, %L)', pg_temp.map_columns(columns, 'quote_nullable(%s)'), ', ') $$;

-- The query for a table's rows. Rows without a key are counted, which needs an end. The hash is not taken of
-- `others`, because quoting takes several times as long as hashing.
CREATE FUNCTION pg_temp.select_rows(t tables) RETURNS text LANGUAGE sql AS $$
  SELECT format($sql$
    SELECT *, abs(hashtext(key) %% %s) AS bucket
    FROM (SELECT %s AS key, %s AS others, CASE WHEN %L THEN hash_array_extended(%s, 0) ELSE 0 END AS hash,
        coalesce(%s, false) AS is_shared, xmin AS xid, ctid AS tid
      FROM ONLY %s WHERE %L OR coalesce(pg_xact_commit_timestamp(xmin) <= %L, true)) AS rows $sql$,
    (t.size / 100 + 1)::int, pg_temp.list_values(t.keys), pg_temp.list_values(t.others),
    t.has_updates, pg_temp.map_columns(t.others, '%s::text'), t.filter,
    t.name, t.has_key, current_setting('plan.cutoff')) $$;

-- Reads the rows that meet a condition, and returns the keys on which the nodes differ. Identical rows are
-- numbered. Those that a node has applied twice, or that another has missed, come last.
CREATE FUNCTION pg_temp.read_rows(t tables, number int, condition text) RETURNS text[] LANGUAGE sql AS $$
  WITH rows AS (
    SELECT node, line.*, CASE roident WHEN 0 THEN id ELSE roident END AS origin_id,
      xid <> min(xid) OVER (PARTITION BY node, key, at) AS is_replayed
    FROM pg_temp.ask(format($sql$
      SELECT key, hash, CASE WHEN %L THEN others END AS others, is_shared, xid, tid, roident,
        coalesce(timestamp, '2000-01-02') AS at
      FROM (%s) AS rows, pg_xact_commit_timestamp_origin(xid) WHERE %s $sql$,
      number = 3, pg_temp.select_rows(t), condition)) JOIN nodes ON name = node,
    jsonb_to_record(answer) AS line (key text, hash text, others text, is_shared boolean, xid bigint, tid text,
      roident oid, at timestamptz))
  INSERT INTO readings
  SELECT number, node, key, row_number() OVER copies, hash, others, is_shared, origin_id, roident = 0, is_replayed,
    at, format('ctid = %L AND xmin = %L', tid, xid)
  FROM rows WINDOW copies AS (PARTITION BY node, key ORDER BY is_replayed, NOT t.has_key AND EXISTS (
    SELECT FROM nodes WHERE NOT pg_temp.is_copy(name) AND pg_temp.has_missed(name, origin_id, at)), at, tid);

  SELECT array_agg(DISTINCT key) FROM (
    SELECT key FROM readings WHERE round = number GROUP BY key, copy
    HAVING every(is_shared) AND (count(*) < (SELECT count(*) FROM nodes) OR min(hash) <> max(hash))) AS keys $$;

-- Whether a node has had the same version of a row, or none, in all three readings.
CREATE FUNCTION pg_temp.is_unmoved(node text, key text, copy bigint) RETURNS boolean LANGUAGE sql AS $$
  SELECT count(*) IN (0, 3) AND count(DISTINCT address) <= 1
  FROM readings WHERE (node, key, copy) = ($1, $2, $3) $$;

-- Decides what each node has to do about these keys. A row has been deleted if a node lacks it without having
-- missed it. Otherwise its latest version counts, except that a copy has stamped its rows with the time of copying.
CREATE FUNCTION pg_temp.judge_rows(t tables, keys text[]) RETURNS void LANGUAGE sql AS $$
  WITH latest AS (
      SELECT DISTINCT ON (key, copy) * FROM readings WHERE round = 3 AND key IN (SELECT unnest(keys))
      ORDER BY key, copy, pg_temp.is_copy(node), at DESC),
    states AS (
      SELECT name AS node, latest.key, latest.copy, latest.others, latest.at, own, own.hash IS NULL AS is_absent,
        own.hash = latest.hash AS is_current,
        pg_temp.is_unmoved(name, latest.key, latest.copy) AS is_unmoved,
        -- A delete may have overtaken the repair that has inserted the row.
        EXISTS (SELECT FROM inserted i WHERE (i.name, i.key, i.node) = (t.name, latest.key, nodes.name))
          AS is_inserted,
        EXISTS (SELECT FROM readings r WHERE (r.node, r.key, r.copy) = (name, latest.key, 1)) AS has_first_copy,
        EXISTS (SELECT FROM readings r WHERE (r.key, r.copy) = (latest.key, latest.copy)
          AND (own.hash IS NULL OR r.at > own.at OR pg_temp.is_copy(name))
          AND pg_temp.has_missed(name, r.origin_id, r.at)) AS has_missed
      FROM latest CROSS JOIN nodes
      LEFT JOIN readings own ON (own.round, own.node, own.key, own.copy) = (3, name, latest.key, latest.copy)),
    verdicts AS (
      SELECT *, bool_or(is_absent AND is_unmoved AND NOT has_missed) OVER row AS is_deleted,
        every(is_absent OR is_inserted OR pg_temp.may_have_missed_delete(node, t.name, (own).at, (own).is_own))
          OVER row AS is_delete_explained,
        every(has_first_copy) OVER row AS is_surplus
      FROM states WINDOW row AS (PARTITION BY key, copy))
  INSERT INTO differences SELECT t.name, key, node, action, others, at, (own).address
  FROM verdicts, LATERAL (SELECT CASE
    WHEN is_deleted AND is_absent THEN NULL
    WHEN is_deleted AND t.has_deletes THEN CASE WHEN is_delete_explained THEN 'delete' ELSE 'unexplained' END
    -- Spock applies transactions twice if both ends have crashed, and so does a node that is copied under load.
    WHEN is_deleted THEN CASE WHEN is_surplus AND ((own).is_replayed OR pg_temp.is_copy(node)) THEN 'delete' END
    WHEN is_current OR NOT is_unmoved THEN NULL
    WHEN has_missed THEN CASE WHEN is_absent THEN 'insert' ELSE 'update' END
    WHEN t.has_deletes THEN 'unexplained' END AS action) AS decision
  WHERE action IS NOT NULL $$;

-- Where nothing explains a difference, the other nodes take the version of the source of truth, if one is named.
CREATE FUNCTION pg_temp.follow_source(t tables) RETURNS void LANGUAGE sql AS $$
  WITH doubts AS (
      SELECT key FROM differences WHERE name = t.name AND key IN (SELECT key FROM readings) AND :'source' <> ''
      GROUP BY key HAVING every(action = 'unexplained')),
    settled AS (DELETE FROM differences WHERE name = t.name AND key IN (TABLE doubts))
  INSERT INTO differences
  SELECT t.name, doubts.key, name, CASE WHEN NOT pg_temp.is_unmoved(name, doubts.key, 1) THEN 'unexplained'
      WHEN truth.hash IS NULL THEN 'delete' WHEN own.hash IS NULL THEN 'insert' ELSE 'update' END,
    truth.others, truth.at, own.address
  FROM doubts CROSS JOIN nodes
  LEFT JOIN readings truth ON (truth.round, truth.node, truth.key) = (3, :'source', doubts.key)
  LEFT JOIN readings own ON (own.round, own.node, own.key) = (3, name, doubts.key)
  WHERE own.hash IS DISTINCT FROM truth.hash $$;

CREATE FUNCTION pg_temp.compare_buckets(t tables, buckets int[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE keys text[];
BEGIN
  TRUNCATE readings;
  keys := pg_temp.read_rows(t, 1, format('bucket = ANY (%L::int[])', buckets));
  FOR number IN 2..3 LOOP
    IF keys IS NULL THEN RETURN; END IF;
    PERFORM pg_temp.catch_up();
    PERFORM pg_temp.load_discarded();
    keys := pg_temp.read_rows(t, number, format('key = ANY (%L::text[])', keys));
  END LOOP;
  ANALYZE readings;
  PERFORM pg_temp.judge_rows(t, keys);
  PERFORM pg_temp.follow_source(t);
END $$;

-- It reads 20,000 buckets at a time, and stops at a million differences. That limits the temporary files. So does
-- OFFSET 0: without it, Postgres may sort whole rows by their bucket, which writes a copy of the table to disk.
CREATE FUNCTION pg_temp.compare_table(t tables) RETURNS void LANGUAGE plpgsql AS $$
DECLARE buckets int[];
BEGIN
  SELECT array_agg(DISTINCT bucket) INTO buckets FROM (
    SELECT (answer->'bucket')::int AS bucket FROM pg_temp.ask(format($sql$
      SELECT bucket, sum(checksum) FROM (
        SELECT bucket, hashtextextended(key, hash) AS checksum
        FROM (%s) AS rows WHERE is_shared OFFSET 0) AS checksums
      GROUP BY 1 $sql$, pg_temp.select_rows(t)))
    GROUP BY answer HAVING count(*) < (SELECT count(*) FROM nodes)) AS differing;
  WHILE cardinality(buckets) > 0 LOOP
    IF count(*) >= 1000000 FROM differences WHERE name = t.name THEN
      INSERT INTO differences (name, action) VALUES (t.name, 'more');
      RETURN;
    END IF;
    PERFORM pg_temp.compare_buckets(t, buckets[:20000]);
    buckets := buckets[20001:];
  END LOOP;
END $$;

CREATE FUNCTION pg_temp.compare() RETURNS void LANGUAGE plpgsql AS $$
DECLARE t tables; reported timestamptz := clock_timestamp();
BEGIN
  TRUNCATE differences;
  PERFORM set_config('plan.cutoff', to_jsonb(clock_timestamp()) #>> '{}', false);
  PERFORM pg_temp.catch_up();
  FOR t IN SELECT * FROM tables ORDER BY name LOOP
    IF clock_timestamp() > reported + interval '20 s' THEN
      RAISE INFO '%', t.name;
      reported := clock_timestamp();
    END IF;
    PERFORM pg_temp.compare_table(t);
  END LOOP;
END $$;

SELECT pg_temp.compare();
