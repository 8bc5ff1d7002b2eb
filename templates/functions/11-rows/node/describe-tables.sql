-- Lists the tables that this node replicates, with SQL fragments for building queries. In those fragments, `t` is a row
-- of the table, and `s` is a row of `staged`, the temporary table of keys to read or write:
--   shape       what has to be the same on all nodes to compare the table
--   key_text    the row's key as an array of text. Without a key, it is the row's hash
--   hash        a hash of the columns that replication keeps equal
--   scan_hash   normally the same as `hash`. A recently written row with delta-apply columns may match on
--               all nodes only by chance. Such a row gets a different hash on each node, to force a recheck
--   is_shared   whether the row is replicated: it passes the row filter, or came from another node
--   key_match   whether row `t` has the key in `s`. Operators are schema-qualified, so that users cannot replace them
--   has_deltas          the table has delta-apply columns
--   has_whole_updates   a replicated update replaces the entire row
--   caveat              why the script proposes no repair for the table, and leaves the choice to the operator
-- Writes: temporary tables
CREATE TEMP TABLE members AS
SELECT set_reloid::oid AS id, set_att_list, pg_get_expr(set_row_filter, set_reloid) AS filter,
  replicate_update, replicate_delete, replicate_truncate
FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
JOIN pg_class ON oid = set_reloid AND relkind = 'r'
WHERE set_name::text IN (SELECT unnest(sub_replication_sets) FROM spock.subscription)
  AND relnamespace::regnamespace::text NOT IN ('spock', 'plan_recovery');
CREATE INDEX ON members (id);

-- Lists the columns of the replicated tables. `is_portable` is false for enums, arrays and composites, whose
-- on-disk form contains OIDs that differ between nodes. The column options n_distinct and pg_attver are ignored,
-- because they do not affect rows. Recent Postgres releases add pg_attver to every column.
CREATE TEMP TABLE columns AS
SELECT attrelid AS id, attnum AS number, attname::text AS name, format_type(atttypid, atttypmod) AS type, place,
  ARRAY(SELECT option_name FROM pg_options_to_table(attoptions) WHERE option_name !~ '^(n_distinct|pg_attver)') AS options,
  attgenerated = '' AS is_writable, base.typtype = 'b' AND base.typcategory <> 'A' AS is_portable,
  attgenerated = '' AND EXISTS (
    SELECT FROM members WHERE id = attrelid AND coalesce(attname = ANY (set_att_list), true)) AS is_replicated,
  (SELECT opcnamespace::regnamespace::text FROM pg_opclass WHERE place IS NOT NULL AND oid = indclass[place])
    AS operator_schema,
  CASE own.typtype WHEN 'd' THEN '::' || format_type(base.oid, -1) ELSE '' END AS to_base,
  text, CASE -- For these types, hashing the binary value is faster than hashing its text, and as exact.
    WHEN atttypid = ANY ('{int2,int4,bool,uuid,date,bytea}'::regtype[]) THEN format('t.%I', attname)
    WHEN atttypid = ANY ('{text,varchar}'::regtype[]) THEN format('t.%I COLLATE "C"', attname)
    WHEN atttypid = ANY ('{int8,numeric,timestamp,timestamptz}'::regtype[])
      THEN format('%s(t.%I)', own.typsend, attname)
    ELSE text END AS hashed
FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
JOIN pg_type own ON own.oid = atttypid
JOIN pg_type base ON base.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
LEFT JOIN pg_index ON indrelid = attrelid AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END,
LATERAL (SELECT array_position(indkey[:indnkeyatts - 1], attnum) - 1 AS place) AS key,
format('CASE num_nulls(t.%1$I) WHEN 0 THEN concat(t.%1$I) COLLATE "C" END', attname) AS text
WHERE attrelid IN (SELECT id FROM members) AND attnum > 0 AND NOT attisdropped;
CREATE INDEX ON columns (id);
ANALYZE members (id), columns (id, number, place, is_writable, is_replicated);

-- The reasons why the script proposes no repair for a table, and leaves the choice to the operator.
CREATE TEMP VIEW caveats (id, caveat) AS
SELECT id, CASE WHEN 'delta_apply_function' = ANY (options)
  THEN format('%I is a delta-apply column, so check it against your ledger', name)
  ELSE format('the column %I has the option %s', name, options[1]) END FROM columns WHERE options <> '{}'
UNION ALL SELECT oid, 'the table is not a heap' FROM pg_class
WHERE relkind = 'r' AND relam <> (SELECT oid FROM pg_am WHERE amname = 'heap')
UNION ALL SELECT ev_class, format('the rule %I would apply to a repair', rulename) FROM pg_rewrite
WHERE ev_enabled IN ('A', 'R')
UNION ALL SELECT side.id, format('a repair cannot check the constraint %I', conname)
FROM pg_constraint AS c, LATERAL (VALUES (conrelid, conkey), (confrelid, confkey)) AS side (id, numbers)
WHERE CASE contype WHEN 'f' THEN to_jsonb(c) @> '{"conperiod": true}' OR EXISTS (
    SELECT FROM columns WHERE id = side.id AND number = ANY (numbers) AND NOT is_replicated)
  ELSE condeferrable OR contype NOT IN ('p', 'u', 'x', 'c', 'n') END;

-- Returns the name of a partition's root table, or else the table's own name.
CREATE FUNCTION pg_temp.get_root(relation regclass) RETURNS text LANGUAGE sql
RETURN coalesce(pg_partition_root(relation), relation)::text;

-- The pairs of tables that a foreign key links, in both directions. Partitions are listed under their root
-- table.
CREATE TEMP VIEW links AS
SELECT pg_temp.get_root(one) AS root, pg_temp.get_root(other) AS other
FROM pg_constraint, LATERAL (VALUES (conrelid, confrelid), (confrelid, conrelid)) AS sides (one, other)
WHERE contype = 'f' AND conparentid = 0;

CREATE TEMP TABLE tables AS
WITH sets AS (
    SELECT id, bool_or(replicate_update) AS has_updates, bool_or(replicate_delete) AS has_deletes,
      bool_or(replicate_truncate) AS has_truncates,
      CASE WHEN every(filter IS NOT NULL) THEN string_agg(filter, ' OR ') END AS filter
    FROM members GROUP BY id),
  keys AS (
    SELECT id, string_agg(format('t.%I', name), ', ' ORDER BY place) AS key_list,
      string_agg(hashed, ', ' ORDER BY place) AS hashed_key,
      string_agg(format('%I %s', name, type), ', ' ORDER BY place) AS key_definition,
      string_agg(format('t.%I%s OPERATOR(%s.=) (s.key[%s])::%s%2$s', name, to_base, operator_schema, place + 1, type),
        ' AND ') AS key_match,
      format('ARRAY[%s]', string_agg(text, ', ' ORDER BY place)) AS key_text,
      array_agg(name ORDER BY place) AS key_names, array_agg(number ORDER BY place) AS key_numbers,
      every(is_portable) AS has_portable_key, every(operator_schema = 'pg_catalog') AS has_plain_key
    FROM columns WHERE place IS NOT NULL GROUP BY id),
  rows AS (
    SELECT id, string_agg(hashed, ', ' ORDER BY name) FILTER (WHERE is_replicated) AS hashed_row,
      string_agg(format('%I %s', name, type), ', ' ORDER BY name) FILTER (WHERE is_replicated) AS definition,
      format('jsonb_object(%L::text[], ARRAY[%s]::text[])',
        array_agg(name) FILTER (WHERE is_replicated),
        string_agg(text, ', ') FILTER (WHERE is_replicated)) AS row_json,
      format('jsonb_object(%L::text[], ARRAY[%s]::text[])', array_agg(name), string_agg(text, ', ')) AS whole_json,
      bool_or(options <> '{}') AS has_deltas
    FROM columns WHERE is_writable GROUP BY id)
SELECT id, id::regclass::text COLLATE "C" AS name, pg_temp.get_root(id) AS root, relowner::regrole AS owner,
  relforcerowsecurity AS has_forced_policy,
  greatest(reltuples, relpages * 20)::bigint AS size, key_list IS NOT NULL AS has_key,
  has_deletes AND key_list IS NOT NULL AS has_deletes, has_updates, has_truncates, filter IS NOT NULL AS has_filter,
  ROW(key_definition, definition, has_updates, has_deletes)::text AS shape,
  key_list, key_definition, key_match, key_names, key_numbers, has_portable_key, has_plain_key,
  row_json, whole_json, hash, caveat, has_deltas,
  -- A replicated update omits unchanged TOAST values. So has_whole_updates requires an empty TOAST table.
  -- The TOAST table's size is read from its file, because pg_relation_size would wait for a lock.
  caveat IS NULL AND coalesce((pg_stat_file(pg_relation_filepath(reltoastrelid), true)).size, 0) = 0
    AND id NOT IN (SELECT tgrelid FROM pg_trigger WHERE tgenabled IN ('A', 'R') AND NOT tgisinternal)
    AS has_whole_updates,
  CASE WHEN has_deltas AND key_list IS NOT NULL THEN format(
    'CASE WHEN pg_xact_commit_timestamp(t.xmin) > %L THEN %s ELSE %s END',
    (SELECT backend_start FROM pg_stat_get_activity(pg_backend_pid())),
    (SELECT node_id FROM spock.local_node), hash)
  ELSE hash END AS scan_hash,
  'hash_record_extended(ROW(' || hashed_key || '), 0)' AS key_hash,
  coalesce(key_text, format('ARRAY[%s::text]', hash)) AS key_text,
  coalesce('(' || filter || ' OR (pg_xact_commit_timestamp_origin(t.xmin)).roident <> 0) IS TRUE', 'true') AS is_shared
FROM sets JOIN rows USING (id) LEFT JOIN keys USING (id) JOIN pg_class ON oid = id
LEFT JOIN (SELECT id, string_agg(DISTINCT caveat, '; ') AS caveat FROM caveats GROUP BY id) AS found USING (id),
  -- Postgres hashes a row as a weighted sum of its columns. Hash that result again, because otherwise the checksum
  -- of a group of rows would not change if two rows swapped values.
  format('hashint4extended(0, hash_record_extended(ROW(%s), 0))',
    CASE WHEN has_updates OR key_list IS NULL THEN hashed_row ELSE hashed_key END) AS hash;
CREATE UNIQUE INDEX ON tables (name);

-- A staging table for the keys or rows that the next statement reads or writes. That statement runs as an
-- application table's owner, who therefore needs SELECT. Granting it to PUBLIC is safe, because only this session
-- can see a temporary table.
CREATE TEMP TABLE staged (key text[], old_row jsonb, new_row jsonb, copies bigint, origin oid, at timestamptz,
  old_xid bigint);
GRANT SELECT ON staged TO PUBLIC;

-- Returns the description of a replicated table, or fails if the table is no longer replicated.
CREATE FUNCTION pg_temp.get_table(wanted text) RETURNS tables LANGUAGE plpgsql AS $$ DECLARE t tables;
BEGIN
  SELECT * INTO t FROM tables WHERE name = wanted;
  IF NOT FOUND THEN RAISE 'the table % is no longer replicated', wanted; END IF;
  RETURN t;
END $$;

-- Builds the SQL condition that a table's row `t` has the key in `s`, a row of the temporary table `staged`. The
-- keys are compared by value, so that the index is used. They are also compared as text, to tell 1.0 from 1.00.
CREATE FUNCTION pg_temp.build_key_match(t tables) RETURNS text LANGUAGE sql
RETURN concat(t.key_match || ' AND ', t.key_text, ' = s.key');
