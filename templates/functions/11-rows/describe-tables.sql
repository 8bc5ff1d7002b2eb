-- Lists the tables that every node replicates to all the others in the same way, and as `skipped` those that only some do.
--   keys, others   its columns. In a table without a key, all columns are keys. Without updates, the others may differ
--   filter         what the row filters of all nodes let through
--   has_deletes    a row that one node lacks must not exist on any other
-- Writes: temporary tables
CREATE TEMP TABLE descriptions AS SELECT answer->>'name' AS name, answer FROM pg_temp.ask($sql$
  WITH members AS (
      SELECT * FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
      WHERE set_name::text IN (SELECT unnest(sub_replication_sets) FROM spock.subscription)),
    tables AS (
      SELECT set_reloid AS id, bool_or(replicate_update) AS has_updates, bool_or(replicate_delete) AS has_deletes,
        CASE WHEN every(set_row_filter IS NOT NULL)
          THEN string_agg(pg_get_expr(set_row_filter, set_reloid), ' OR ') END AS filter
      FROM members GROUP BY 1 HAVING bool_or(replicate_insert))
  SELECT id::text AS name, filter, greatest(reltuples, relpages * 20) AS size,
    jsonb_build_object('has_updates', has_updates, 'has_deletes', has_deletes, 'has_key', indkey IS NOT NULL,
      'keys', keys, 'others', coalesce(others, '{}')) AS shape
  FROM tables JOIN pg_class ON oid = id AND relkind = 'r'
  LEFT JOIN pg_index ON indrelid = id AND CASE relreplident WHEN 'i' THEN indisreplident ELSE indisprimary END,
  LATERAL (
    SELECT array_agg(quote_ident(attname) ORDER BY attname) FILTER (WHERE is_key) AS keys,
      array_agg(quote_ident(attname) ORDER BY attname) FILTER (WHERE NOT is_key) AS others
    FROM pg_attribute, coalesce(attnum = ANY (indkey[:indnkeyatts - 1]), true) AS is_key
    WHERE attrelid = id AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
      AND EXISTS (SELECT FROM members WHERE set_reloid = id AND coalesce(attname = ANY (set_att_list), true))
  ) AS columns
  WHERE relnamespace::regnamespace::text NOT IN ('spock', 'plan_recovery') AND keys IS NOT NULL $sql$);

-- A filter sees only the key of a deleted row, so it may hold the delete back.
CREATE TEMP TABLE tables AS
SELECT name, keys, others, has_key, has_updates, coalesce(filter, 'true') AS filter,
  has_deletes AND has_key AND filter IS NULL AS has_deletes, size
FROM (
  SELECT name, answer->'shape' AS shape, max((answer->'size')::numeric) AS size,
    string_agg(DISTINCT '(' || (answer->>'filter') || ')', ' AND ') AS filter
  FROM descriptions GROUP BY 1, 2 HAVING count(*) = (SELECT count(*) FROM nodes)) AS alike,
  jsonb_to_record(shape) AS (keys text[], others text[], has_key boolean, has_updates boolean, has_deletes boolean);
CREATE TEMP TABLE skipped AS SELECT name FROM descriptions EXCEPT SELECT name FROM tables;
