-- Defines the functions that read an application's table on a node. Their argument `bounds` limits a read to a range of
-- keys, {lower bound (exclusive), upper bound (inclusive)}. A null bound means no limit.
-- Writes: temporary functions
CREATE TYPE pg_temp.checksum AS (key text, hash bigint);
CREATE TYPE pg_temp.version AS (key text, hash bigint, xid bigint, origin oid, at timestamptz, is_shared boolean,
  copies bigint, tid tid, row_json jsonb);

-- Save the default search path for run_query, which parses each query with a safe path. Functions that a
-- table's owner has written must still run with the default path, as in run-as-owner.sql.
SELECT set_config('plan.usual_path', concat_ws(', ', 'pg_catalog', nullif(reset_val, ''), 'pg_temp'), false)
FROM pg_settings WHERE name = 'search_path';
-- Parses a query with the safe search path, and then runs it with the default one. Used by read_as_owner.
CREATE FUNCTION pg_temp.run_query(anyelement, text) RETURNS SETOF anyelement LANGUAGE plpgsql AS $$
DECLARE result refcursor := 'plan_result';
BEGIN
  OPEN result NO SCROLL FOR EXECUTE $2;
  PERFORM set_config('search_path', current_setting('plan.usual_path'), true);
  RETURN QUERY EXECUTE 'FETCH ALL FROM plan_result';
END $$;

-- Runs a query as the table's owner, and rolls back any side effects. Even planning a query can call the
-- owner's functions, which must not run as superuser. Those functions could undo a SET ROLE, so this uses
-- SECURITY DEFINER. All reads reuse run_query, because a session never frees a compiled function's memory.
CREATE FUNCTION pg_temp.read_as_owner(shape anyelement, t tables, query text) RETURNS SETOF anyelement
LANGUAGE plpgsql AS $$
BEGIN
  ALTER FUNCTION pg_temp.run_query(anyelement, text) SECURITY DEFINER;
  EXECUTE format('ALTER FUNCTION pg_temp.run_query(anyelement, text) OWNER TO %s', t.owner);
  IF t.has_forced_policy THEN EXECUTE format('ALTER ROLE %s BYPASSRLS', t.owner); END IF;
  PERFORM set_config('transaction_read_only', 'on', true);
  -- Force an index scan. Without statistics, Postgres might read the whole table for each range of keys.
  IF t.has_key THEN PERFORM set_config('enable_seqscan', 'off', true); END IF;
  RETURN QUERY SELECT * FROM pg_temp.run_query(shape, query);
  RAISE SQLSTATE 'PR000';
EXCEPTION WHEN SQLSTATE 'PR000' THEN RETURN;
END $$;

-- Builds the FROM and WHERE text that selects a range of a table's keys. A test such as (a, b) > (x, y)
-- uses one operator for all columns, but an extension's type has its own operator. So if the key includes
-- such a type, only the key's first column is compared.
CREATE FUNCTION pg_temp.build_range_sql(t tables, bounds text[]) RETURNS text LANGUAGE sql
RETURN format('ONLY %s AS t WHERE ', t.name) || (
  SELECT coalesce(string_agg(condition, ' AND '), 'true')
  FROM unnest(bounds, '{>,<=}'::text[]) AS side (bound, operator), LATERAL (
    SELECT format('(%s) OPERATOR(%s.%s) (%s)', string_agg(quote_ident(name) || to_base, ', ' ORDER BY place),
      min(operator_schema), operator,
      string_agg(format('%L::text::%s%s', (bound::text[])[place + 1], type, to_base), ', ' ORDER BY place))
    FROM columns WHERE id = t.id AND (place = 0 OR place > 0 AND t.has_plain_key)) AS range (condition)
  WHERE bound IS NOT NULL);

-- A table without a key is compared by counting rows, so all nodes must stop counting at the same commits.
-- This table has the last commit time to count for each origin node, by that node's own clock.
CREATE TEMP TABLE cutoffs (origin oid, at timestamptz);
-- Builds an SQL condition for a table without a key. It skips rows committed after the times in `cutoffs`.
CREATE FUNCTION pg_temp.build_cutoff_condition(t tables) RETURNS text LANGUAGE sql
RETURN CASE WHEN t.has_key THEN 'true' ELSE (
  SELECT format($$CASE WHEN pg_xact_commit_timestamp(t.xmin) > %L THEN pg_xact_commit_timestamp(t.xmin)
    <= CASE (pg_xact_commit_timestamp_origin(t.xmin)).roident %s ELSE 'infinity' END ELSE true END$$,
    min(at), string_agg(format('WHEN %s THEN %L::timestamptz', origin, at), ' ')) FROM cutoffs) END;

-- Finds the end of the next range of keys to compare. The argument `rows` is the size of the range. Returns the
-- range's last key, or null at the end of the table.
CREATE FUNCTION pg_temp.find_end_of_key_range(name text, after text, rows int) RETURNS text LANGUAGE sql AS $$
  SELECT key FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
    'SELECT %s::text, 0::bigint FROM (SELECT %s FROM %s ORDER BY %2$s OFFSET %4$s LIMIT 1) AS t',
    t.key_text, t.key_list, pg_temp.build_range_sql(t, ARRAY[after]), rows)) $$;

-- Divides a range of a table's rows into groups ("buckets"), and returns a checksum for each group. Only a
-- row's key decides its bucket, so an updated row is still in that bucket when list_row_hashes looks for
-- it. OFFSET 0 keeps Postgres from sorting whole rows and hashing them twice.
CREATE FUNCTION pg_temp.checksum_buckets(name text, bounds text[], buckets int) RETURNS SETOF checksum
LANGUAGE sql AS $$
  SELECT sums.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
    'SELECT mod(%1$s, %2$s)::text, mod(sum(hash), 9223372036854775807)::bigint
    FROM (SELECT %s AS key_hash, %s AS hash FROM %s AND %s AND %s OFFSET 0) AS hashes GROUP BY mod(%1$s, %2$s)',
    CASE WHEN t.has_key THEN 'key_hash' ELSE 'hash' END, buckets, coalesce(t.key_hash, '0'), t.scan_hash,
    pg_temp.build_range_sql(t, bounds), t.is_shared, pg_temp.build_cutoff_condition(t))) AS sums $$;

-- Returns the key and hash of each row in the buckets (groups of rows) that the argument `wanted` lists. Those are
-- the buckets whose checksums differ between nodes. For a table without a key, returns each row hash with its
-- count.
CREATE FUNCTION pg_temp.list_row_hashes(name text, bounds text[], buckets int, wanted bigint[])
RETURNS SETOF checksum
LANGUAGE sql AS $$
  SELECT hashes.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::checksum, t, format(
    'SELECT %s::text, %s FROM %s AND %s AND %s AND mod(%s, %s) = ANY (%L::bigint[]) %s',
    t.key_text, CASE WHEN t.has_key THEN t.scan_hash ELSE 'count(*)' END,
    pg_temp.build_range_sql(t, bounds), t.is_shared,
    pg_temp.build_cutoff_condition(t), coalesce(t.key_hash, t.hash), buckets, wanted,
    CASE WHEN NOT t.has_key THEN 'GROUP BY 1' END)) AS hashes $$;

-- Reads this node's version of the rows whose keys are in the temporary table `staged`. If the table has no
-- key, identical rows from the same transaction become one row, with their count in `copies`.
CREATE FUNCTION pg_temp.read_row_versions(name text, needs_values boolean) RETURNS SETOF version LANGUAGE sql AS $$
  SELECT versions.* FROM pg_temp.get_table(name) AS t, pg_temp.read_as_owner(NULL::version, t, format(
    CASE WHEN t.has_key THEN $sql$
      SELECT s.key::text, hash, xid::text::bigint, roident, timestamp, is_shared, 1::bigint, tid, row_json
      FROM pg_temp.staged AS s, LATERAL (
        SELECT %1$s AS hash, t.xmin AS xid, %2$s AS is_shared, t.ctid AS tid, %3$s AS row_json
        FROM ONLY %4$s AS t WHERE %5$s OFFSET 0) AS found, pg_xact_commit_timestamp_origin(xid) $sql$
    ELSE $sql$
      SELECT ARRAY[hash]::text, hash, xid::text::bigint, roident, timestamp, true, copies, NULL::tid, row_json
      FROM (SELECT %1$s AS hash, t.xmin AS xid, count(*) AS copies, min(%3$s::text)::jsonb AS row_json
        FROM ONLY %4$s AS t WHERE %2$s AND %6$s AND %1$s IN (SELECT key[1]::bigint FROM pg_temp.staged)
        GROUP BY 1, 2) AS found, pg_xact_commit_timestamp_origin(xid) $sql$ END,
    t.hash, t.is_shared, CASE WHEN needs_values THEN t.row_json ELSE 'NULL::jsonb' END, t.name,
    pg_temp.build_key_match(t), pg_temp.build_cutoff_condition(t))) AS versions $$;

-- Returns the time of the earliest commit that is invisible to the given snapshot. Transactions with the
-- same origin and commit time count as one, because Spock's bookkeeping reuses the time of an earlier
-- commit.
CREATE FUNCTION pg_temp.find_earliest_unseen_commit(snapshot pg_snapshot) RETURNS timestamptz LANGUAGE sql AS $$
  SELECT timestamp FROM (
      SELECT generate_series(greatest(pg_snapshot_xmax(snapshot)::text::bigint - 10000, 3),
        pg_snapshot_xmax(pg_current_snapshot())::text::bigint)::text::xid8
      UNION ALL SELECT pg_snapshot_xip(snapshot)) AS ids (id), pg_xact_commit_timestamp_origin(id::xid)
  GROUP BY roident, timestamp
  -- Test only the group's lowest ID, because a subtransaction looks visible even if its parent is not.
  HAVING NOT pg_visible_in_snapshot(min(id), snapshot) ORDER BY 1 LIMIT 1 $$;

-- Returns a query with which the operator can see the rows that have these keys.
CREATE FUNCTION pg_temp.build_lookup_query(name text, keys text[]) RETURNS text LANGUAGE sql AS $$
  SELECT format('SELECT * FROM ONLY %s AS t WHERE (%s) IN (%s);', t.name, coalesce(t.key_list, t.hash), (
    SELECT string_agg((SELECT format('(%s)', string_agg(quote_literal(part), ', ')) FROM unnest(key::text[]) AS part), ', ')
    FROM unnest(keys) AS key))
  FROM pg_temp.get_table(name) AS t $$;

-- Fails if a table has been rewritten, for example by ALTER TABLE, since this transaction took its
-- snapshot. The table would then look empty or entirely new, and the comparison would be wrong.
CREATE FUNCTION pg_temp.require_not_rewritten(name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_class WHERE oid = name::regclass AND relfilenode = pg_relation_filenode(oid)) THEN
    RAISE 'the table % was rewritten while it was being read', name;
  END IF;
END $$;
