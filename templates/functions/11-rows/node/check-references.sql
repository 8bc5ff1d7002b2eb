-- Defines `check_references`, which fails if this transaction's changes to a table have broken a foreign key. A repair
-- runs with session_replication_role = replica, so Postgres does not check foreign keys. Postgres's own checks must
-- stay off, because they would cascade the changes to other tables. Each table is read with the privileges of its
-- owner.
-- Writes: temporary tables

-- Lists the foreign keys from and to a table. `child_match` and `parent_match` are SQL conditions that test whether
-- a row `t` of the child or parent table has the key values in `s.key`.
CREATE FUNCTION pg_temp.list_foreign_keys(relation regclass)
RETURNS TABLE (name name, child regclass, parent regclass, child_columns text[], parent_columns text[],
  is_child boolean, is_parent boolean, child_match text, parent_match text) LANGUAGE sql AS $$
  WITH family AS (SELECT relation UNION SELECT pg_partition_ancestors(relation)),
    attributes AS NOT MATERIALIZED (
      SELECT attrelid, attnum, attname::text, format_type(coalesce(nullif(typbasetype, 0), atttypid), -1) AS type
      FROM pg_attribute JOIN pg_type ON oid = atttypid),
    operators AS NOT MATERIALIZED (
      SELECT oid, format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) AS text FROM pg_operator)
  SELECT conname, conrelid, confrelid, array_agg(c.attname ORDER BY place), array_agg(p.attname ORDER BY place),
    conrelid IN (TABLE family), confrelid IN (TABLE family),
    string_agg(format('(s.key[%s])::%s %s t.%I::%s', place, p.type, to_child.text, c.attname, c.type), ' AND '),
    string_agg(format('(s.key[%s])::%s %s t.%I::%2$s', place, p.type, to_parent.text, p.attname), ' AND ')
  FROM pg_constraint CROSS JOIN generate_subscripts(conkey, 1) AS place
  JOIN attributes AS c ON (c.attrelid, c.attnum) = (conrelid, conkey[place])
  JOIN attributes AS p ON (p.attrelid, p.attnum) = (confrelid, confkey[place])
  JOIN operators AS to_child ON to_child.oid = conpfeqop[place]
  JOIN operators AS to_parent ON to_parent.oid = conppeqop[place]
  WHERE contype = 'f' AND conparentid = 0 AND (conrelid IN (TABLE family) OR confrelid IN (TABLE family))
  GROUP BY 1, 2, 3 $$;

-- Returns the values of the named columns from a row in JSON form.
CREATE FUNCTION pg_temp.extract_columns(row_json jsonb, names text[]) RETURNS text[] LANGUAGE sql
RETURN ARRAY(SELECT row_json->>name FROM unnest(names) AS name);

-- Returns the keys from the temporary table `staged` that match a row of `relation`, according to `condition`.
CREATE FUNCTION pg_temp.find_matching_keys(relation regclass, condition text) RETURNS SETOF text[]
LANGUAGE sql AS $$
  SELECT key FROM pg_temp.run_as_owner(relation, 'key text[], old_row jsonb, new_row jsonb', format(
    'SELECT s.key, NULL::jsonb, NULL::jsonb FROM pg_temp.staged AS s WHERE EXISTS (SELECT FROM %s %s AS t WHERE %s)',
    (SELECT 'ONLY' FROM pg_class WHERE oid = relation AND relkind = 'r'), relation, condition))
    AS (key text[], old_row jsonb, new_row jsonb)
  WHERE EXISTS (TABLE staged) $$;

-- Fails if this transaction's changes to a table violate a foreign key. Locks the referenced parent rows, so that
-- no application can delete them before the repair commits.
CREATE FUNCTION pg_temp.check_references(wanted text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE link record; present text[];
BEGIN
  FOR link IN SELECT * FROM pg_temp.list_foreign_keys(wanted::regclass) LOOP
    PERFORM pg_temp.require_free_locks();
    DELETE FROM staged;
    INSERT INTO staged (key) SELECT DISTINCT value
    FROM plan_recovery.changes, LATERAL (
      SELECT link.child_columns, new_row, old_row WHERE link.is_child
      UNION ALL SELECT link.parent_columns, old_row, new_row WHERE link.is_parent) AS sides (names, one, other),
      pg_temp.extract_columns(one, names) AS value
    WHERE (xid, table_name) = (pg_current_xact_id(), wanted) AND array_position(value, NULL) IS NULL
      AND value <> pg_temp.extract_columns(other, names);
    present := ARRAY(SELECT pg_temp.find_matching_keys(link.parent, link.parent_match || ' FOR KEY SHARE')::text);
    DELETE FROM staged WHERE key::text IN (SELECT unnest(present));
    IF EXISTS (SELECT FROM pg_temp.find_matching_keys(link.child, link.child_match)) THEN
      RAISE foreign_key_violation USING MESSAGE = format('rows of %s would violate the foreign key %I to %s',
        link.child, link.name, link.parent);
    END IF;
  END LOOP;
END $$;
