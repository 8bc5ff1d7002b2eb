-- What would keep a new node from being copied from this one, as `obstacles`: [{text, is_blocking}]. One that is not
-- blocking may not strike. It reads only the catalogs. `needs` is what the new node's host has to have installed.
WITH copied AS (
    SELECT set_reloid::oid AS id, every(set_row_filter IS NOT NULL) AS has_filter
    FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
    WHERE set_name IN ('default', 'default_insert_only', 'ddl_sql') GROUP BY 1),
  leaves AS (
    SELECT oid AS root, coalesce(relid, oid) AS id
    FROM pg_class LEFT JOIN pg_partition_tree(oid) ON isleaf WHERE relkind = 'r' OR relid IS NOT NULL),
  blocking (text) AS (
    SELECT format('%s is in the tablespace %I, which a new node lacks: move it to pg_default',
      pg_class.oid::regclass, spcname)
    FROM pg_class JOIN pg_tablespace ON pg_tablespace.oid = reltablespace
    WHERE spcname NOT IN ('pg_default', 'pg_global') AND relkind <> 't' AND relpersistence <> 't'
      AND relnamespace <> 'pg_toast'::regnamespace
    -- Spock creates the foreign keys as soon as it has copied the default sets.
    UNION ALL SELECT format('the foreign key %I of %s refers to %s, which is not copied with it: add all of that '
      'table to the set default, or create the key as NOT VALID', conname, conrelid::regclass, confrelid::regclass)
    FROM pg_constraint WHERE contype = 'f' AND convalidated AND conparentid = 0
      AND conrelid IN (SELECT root FROM leaves JOIN copied USING (id))
      AND confrelid IN (SELECT root FROM leaves LEFT JOIN copied USING (id) WHERE has_filter IS NOT false)
    UNION ALL SELECT format('the column list of %s names the generated column %I: add the table to its set without it',
      set_reloid, attname)
    FROM spock.replication_set_table JOIN pg_attribute ON attrelid = set_reloid
    WHERE attgenerated <> '' AND attname = ANY (set_att_list)
    UNION ALL SELECT format('the extension %I is no longer installed on the host: install it, or drop it', extname)
    FROM pg_extension WHERE extname NOT IN (SELECT name FROM pg_available_extensions)
    UNION ALL SELECT 'output_plugin_libraries lacks spock_output: add it in postgresql_conf'
    WHERE current_setting('output_plugin_libraries', true) !~ 'spock_output'),
  limits (name, used) AS (
    VALUES ('max_replication_slots', (SELECT count(*) FROM pg_replication_slots)),
      ('max_wal_senders', (SELECT count(*) FROM pg_stat_replication)),
      (coalesce((SELECT name FROM pg_settings WHERE name = 'max_active_replication_origins'), 'max_replication_slots'),
        (SELECT count(*) FROM pg_replication_origin_status))),
  risks (text) AS (
    SELECT format('%s ends a copy that takes longer than %s ms: run ALTER ROLE %I SET %1$s = 0 on each node',
      name, reset_val, current_user)
    FROM pg_settings WHERE reset_val <> '0'
      AND name IN ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout')
    UNION SELECT format('%s leaves no room to copy a table or repair rows: raise it by 2 in postgresql_conf', name)
    FROM limits WHERE used + 2 > current_setting(name)::int
    UNION SELECT 'with spock.exception_behaviour = sub_disable, a missed row stops replication, and with it the repair: '
      'set it to transdiscard in postgresql_conf'
    WHERE current_setting('spock.exception_behaviour', true) = 'sub_disable'
    UNION SELECT 'Postgres synchronizes the slots of its replicas, so none of them can be promoted with a check for lost rows'
    WHERE current_setting('sync_replication_slots', true) = 'on'
    UNION SELECT format('%s is replicated, but its extension may fill it too: remove it from its set', id::regclass)
    FROM copied JOIN pg_depend ON (classid, objid, deptype) = ('pg_class'::regclass, id, 'e'))
SELECT jsonb_build_object(
  'obstacles', ARRAY(
    SELECT jsonb_build_object('text', text, 'is_blocking', true) FROM blocking
    UNION SELECT jsonb_build_object('text', text, 'is_blocking', false) FROM risks),
  'needs', ('PostgreSQL ' || split_part(current_setting('server_version'), ' ', 1)) || ARRAY(
    SELECT extname || ' ' || extversion FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY extname))
