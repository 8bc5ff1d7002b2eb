-- Checks whether a new node could be copied from this node. Reads only the system catalogs. Returns:
--   blockers   the problems found, as [{text, is_blocking}]. The copy will fail if is_blocking, and else may fail
--   needs      the versions of Postgres and of the extensions, and the locales, that the new node's host must have
--   offset     the UTC offset of the session's time zone
WITH members AS (
    SELECT set_reloid::oid AS id, coalesce(pg_partition_root(set_reloid), set_reloid)::oid AS root,
      every(set_row_filter IS NOT NULL) AS has_filter
    FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
    WHERE set_name IN ('default', 'default_insert_only', 'ddl_sql') GROUP BY 1, 2),
  -- List only the root of each partitioned table, because Spock copies partitions through their root.
  copied AS (SELECT id, has_filter FROM members WHERE id = root),
  -- Finds the foreign keys that refer to a table which is only partly copied, or not at all. Spock creates
  -- the foreign keys right after the copy, and fails if a referenced row is missing. `may_hold` is true if
  -- both tables have row filters, because the two filters may select matching rows.
  open_keys AS (
    SELECT format('the foreign key %I of %s refers to %s, which is not copied in full: add all of that table to the replication set '
      'default, or create the key as NOT VALID', conname, conrelid::regclass, confrelid::regclass) AS text,
      child.has_filter AND parent.id IS NOT NULL AS may_hold
    FROM pg_constraint JOIN copied AS child ON child.id = coalesce(pg_partition_root(conrelid), conrelid)
    LEFT JOIN copied AS parent ON parent.id = coalesce(pg_partition_root(confrelid), confrelid)
    WHERE contype = 'f' AND convalidated AND conparentid = 0 AND parent.has_filter IS NOT false),
  blocking (text) AS (
    SELECT format('%s is in the tablespace %I, which a new node lacks: move it to pg_default',
      pg_class.oid::regclass, spcname)
    FROM pg_class JOIN pg_tablespace ON pg_tablespace.oid = reltablespace
    WHERE spcname NOT IN ('pg_default', 'pg_global') AND relkind <> 't' AND relpersistence <> 't'
      AND relnamespace <> 'pg_toast'::regnamespace
    UNION ALL SELECT text FROM open_keys WHERE NOT may_hold
    UNION ALL SELECT format('the column list of %s %s %I: change the list', set_reloid,
      CASE attgenerated WHEN '' THEN 'lacks the required column' ELSE 'names the generated column' END, attname)
    FROM spock.replication_set_table JOIN pg_attribute ON attrelid = set_reloid AND attnum > 0
    WHERE CASE WHEN attgenerated <> '' THEN attname = ANY (set_att_list)
      ELSE attname <> ALL (set_att_list) AND attnotnull AND NOT atthasdef AND attidentity = '' END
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
    UNION SELECT text FROM open_keys WHERE may_hold
    UNION SELECT format('%s is not copied, because %s is in no default replication set: add that parent table to one', id::regclass, root::regclass)
    FROM members WHERE root NOT IN (SELECT id FROM copied)
    -- A row that once passed a CHECK constraint can fail it during the copy. The constraint is evaluated again at a
    -- later time, without the database's settings, and while other tables are still empty.
    UNION SELECT format('the constraint %I of %s calls %s, and may reject rows while they are copied: create it as NOT VALID',
      conname, coalesce(nullif(conrelid, 0)::regclass::text, contypid::regtype::text), pg_proc.oid::regproc)
    FROM pg_constraint, regexp_matches(conbin::text, ':funcid ([0-9]+)', 'g') AS call
    JOIN pg_proc ON pg_proc.oid = call[1]::oid
    WHERE contype = 'c' AND convalidated AND coninhcount = 0
      AND (contypid <> 0 OR conrelid IN (SELECT id FROM members))
      AND (provolatile <> 'i' OR pronamespace <> 'pg_catalog'::regnamespace
        AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal')))
    UNION SELECT format('%s leaves no room to copy a table or repair rows: raise it by 2 in postgresql_conf', name)
    FROM limits WHERE used + 2 > current_setting(name)::int
    UNION SELECT 'with spock.exception_behaviour = sub_disable, a missed row stops replication, and with it the repair: '
      'set it to transdiscard in postgresql_conf'
    WHERE current_setting('spock.exception_behaviour', true) = 'sub_disable'
    UNION SELECT format('rows cannot be compared without the extension %s: install the contrib package of Postgres', name)
    FROM unnest('{dblink,pageinspect,pg_walinspect}'::name[]) AS name WHERE name NOT IN (SELECT e.name FROM pg_available_extensions AS e)
    UNION SELECT 'Postgres synchronizes the slots of its replicas, so these scripts cannot check a replica for lost rows before promoting it'
    WHERE current_setting('sync_replication_slots', true) = 'on'
    UNION SELECT format('the slot %s has the failover flag, so Patroni 5 drops it while a recovery holds '
      'a node with replicas, and its unsent rows then need a repair', slot_name)
    FROM pg_replication_slots AS slot WHERE database = current_database() AND to_jsonb(slot) @> '{"failover": true}'
    UNION SELECT format('with Spock %s, these scripts cannot check a replica for lost rows before promoting it', extversion)
    FROM pg_extension WHERE extname = 'spock' AND extversion !~ '^[1-5][.]'
    -- Warn of tables that an extension owns. Skip lolor, whose tables start empty and must be replicated.
    UNION SELECT format('%s cannot be copied if creating the extension %I puts rows into it: check that in an empty database',
      id::regclass, extname)
    FROM copied JOIN pg_depend ON (classid, objid, deptype) = ('pg_class'::regclass, id, 'e')
    JOIN pg_extension ON pg_extension.oid = refobjid WHERE extname <> 'lolor')
SELECT jsonb_build_object(
  'blockers', ARRAY(
    SELECT jsonb_build_object('text', text, 'is_blocking', true) FROM blocking
    UNION SELECT jsonb_build_object('text', text, 'is_blocking', false) FROM risks),
  'offset', to_char(now(), 'TZHTZM'),
  'needs', ('PostgreSQL ' || split_part(current_setting('server_version'), ' ', 1)) || ARRAY(
    SELECT extname || ' ' || extversion FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY extname) || ARRAY(
    SELECT DISTINCT 'the locale ' || locale FROM pg_database, unnest(ARRAY[datcollate, datctype]::text[]) AS locale
    WHERE datname = current_database() AND locale NOT IN ('C', 'POSIX')))
