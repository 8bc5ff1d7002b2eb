-- Returns a node's replication metadata. Spock does not replicate this metadata, so it can differ from node to node. A
-- replica returns nothing.
--   system          its system identifier. A copied node gets a new one, but a restore from a backup keeps the old one
--   source          the node that it was copied from, if it still subscribes to that node
--   sets            {SET: [insert, update, delete, truncate]}
--   tables          {TABLE: [{set, columns, filter}]}. `parents` has {TABLE: true} for each partitioned table, and
--                   `partitions` the same for each partition
--   subscriptions   {PROVIDER: {name, slot, sets, is_enabled}}; `syncing` lists the tables that are still being copied
--   extras          [{text, provider}]: what a user has added to Spock here, and no script restores. `provider` is set
--                   for an option of a subscription
--   copied_mb       the megabytes that running table copies have received, or null
--   slots           its valid replication slots; `idle_slots` are those of Spock that no subscriber is using
--   sequences       {SEQUENCE: {...}} with the next value and the column that the sequence feeds. The numbers are
--                   strings, because jq would round 64-bit integers. `sets` lists the replication sets in which this
--                   node publishes the sequence. `was_published` is true if any node has ever sent or received its value
--   views           [{name, is_populated}] of the materialized views, in the order of their creation
DO $$ DECLARE sequence regclass; state jsonb; states jsonb[] := '{}';
BEGIN
  -- Read each sequence directly, because pg_sequences does not show the next value of an unused sequence.
  FOR sequence IN
    SELECT oid FROM pg_class WHERE relkind = 'S' AND relpersistence <> 't' AND NOT pg_is_in_recovery()
  LOOP
    EXECUTE format('SELECT to_jsonb(s) FROM (SELECT tableoid AS id, * FROM %s) s', sequence) INTO state;
    states := states || state;
  END LOOP;
  PERFORM set_config('plan.sequences', to_jsonb(states)::text, false);
END $$;
WITH relations AS (
    SELECT c.oid, relkind, relpersistence, relispartition, relispopulated, format('%I.%I', nspname, relname) AS name
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'S', 'm') AND relpersistence <> 't'
      AND nspname NOT IN ('pg_catalog', 'information_schema', 'spock', 'snowflake', 'plan_recovery')),
  memberships AS (
    SELECT set_reloid::oid AS oid, jsonb_agg(jsonb_build_object('set', set_name,
      'columns', CASE WHEN set_att_list[1] = set_att_list[2] THEN NULL ELSE set_att_list END, -- see set-column-lists.sql
      'filter', pg_get_expr(set_row_filter, set_reloid)) ORDER BY set_name) AS sets
    FROM spock.replication_set_table JOIN spock.replication_set USING (set_id)
    -- Print row filters with the user's search path, as earlier backups did, so that the texts can be
    -- compared. Changing the path here is safe, because this query has already been parsed by then.
    WHERE (SELECT set_config(name, reset_val, true) FROM pg_settings WHERE name = 'search_path') IS NOT NULL
    GROUP BY 1),
  consumers AS (
    SELECT refobjid AS sequence, adrelid AS relation, adnum AS number, pg_get_expr(adbin, adrelid) AS expression
    FROM pg_depend JOIN pg_attrdef d ON classid = 'pg_attrdef'::regclass AND d.oid = objid
    UNION ALL
    SELECT objid, refobjid, refobjsubid, '' FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'i'),
  published AS (
    SELECT DISTINCT format('%I.%I', message->>'schema_name', message->>'sequence_name') AS name
    FROM spock.queue WHERE message_type = 'S'),
  sequences AS (
    SELECT DISTINCT ON (s.oid) s.name, expression, jsonb_build_object(
      'definition', format('INCREMENT %s MINVALUE %s MAXVALUE %s START %s', seqincrement, seqmin, seqmax, seqstart),
      'increment', seqincrement::text, 'next', (last_value + seqincrement * is_called::int)::text,
      'is_called', is_called, 'table', t.name, 'column', quote_ident(attname),
      'has_rows', pg_relation_size(t.oid) > 0 OR t.relkind = 'p', 'was_published', s.name IN (TABLE published),
      'sets', ARRAY(SELECT set_name FROM spock.replication_set_seq JOIN spock.replication_set USING (set_id)
        WHERE set_seqoid = s.oid ORDER BY 1)) AS entry
    FROM jsonb_to_recordset(current_setting('plan.sequences')::jsonb)
      AS (id oid, last_value numeric, is_called boolean)
    JOIN pg_sequence ON seqrelid = id
    JOIN relations s ON s.oid = id
    LEFT JOIN (consumers JOIN relations t ON t.oid = relation AND NOT relispartition
      JOIN pg_attribute ON attrelid = relation AND attnum = number
        AND atttypid IN (SELECT oid FROM pg_type
          WHERE coalesce(nullif(typbasetype, 0), oid) = ANY ('{int2,int4,int8,numeric}'::regtype[]))) ON sequence = s.oid
    ORDER BY s.oid, t.oid),
  subscriptions AS (SELECT * FROM spock.subscription JOIN spock.node ON node_id = sub_origin),
  copies AS (SELECT * FROM spock.local_sync_status JOIN subscriptions ON sub_id = sync_subid),
  extras (provider, text) AS (
    SELECT node_name::text, format('the option %s in its subscription to %s', option, node_name)
    FROM subscriptions, unnest(ARRAY['apply_delay = ' || nullif(sub_apply_delay, '0'),
      'forward_origins = ' || nullif(sub_forward_origins, '{}')::text,
      'force_text_transfer = ' || nullif(sub_force_text_transfer, false)]) AS option WHERE option IS NOT NULL
    UNION ALL SELECT NULL, format('the subscription %I to the external node %I', sub_name, node_name)
    FROM subscriptions WHERE node_name !~ '^n[0-9]+$'
    UNION ALL SELECT NULL, format('the logical replication slot %I', slot_name) FROM pg_replication_slots
    WHERE database = current_database() AND NOT temporary AND slot_name !~ '^(spk_|plan_recovery_)'
    UNION ALL SELECT NULL, format('the slot %I of an external subscriber', slot_name) FROM pg_replication_slots
    WHERE database = current_database() AND slot_name ~ '^spk_' AND slot_name !~ '_sub_n[0-9]+_n[0-9]+'
    UNION ALL SELECT NULL, format('the %s %s of its Spock node', key, value)
    FROM spock.local_node JOIN spock.node USING (node_id), jsonb_each_text(to_jsonb(node))
    WHERE key IN ('location', 'country', 'info') AND value IS NOT NULL
    UNION ALL SELECT NULL, format('the entry %I.%I.%I in spock.pii', pii_schema, pii_table, pii_column) FROM spock.pii)
SELECT jsonb_build_object(
  'node', (SELECT node_name FROM spock.local_node JOIN spock.node USING (node_id)),
  'system', (SELECT system_identifier::text FROM pg_control_system()),
  'source', (SELECT min(node_name::text) FROM copies WHERE sync_kind = 'f'),
  'sets', (SELECT jsonb_object_agg(set_name,
    ARRAY[replicate_insert, replicate_update, replicate_delete, replicate_truncate]) FROM spock.replication_set),
  'tables', (SELECT coalesce(jsonb_object_agg(name, coalesce(sets, '[]')), '{}')
    FROM relations LEFT JOIN memberships USING (oid) WHERE relkind IN ('r', 'p')),
  'parents', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relkind = 'p'),
  'partitions', (SELECT jsonb_object_agg(name, true) FROM relations WHERE relispartition),
  'subscriptions', (SELECT coalesce(jsonb_object_agg(node_name, jsonb_build_object('name', sub_name,
    'slot', sub_slot_name, 'sets', sub_replication_sets, 'is_enabled', sub_enabled)), '{}') FROM subscriptions),
  'extras', ARRAY(SELECT to_jsonb(extras) FROM extras ORDER BY text),
  'syncing', ARRAY(SELECT format('%I.%I', sync_nspname, sync_relname) FROM copies
    WHERE sync_relname IS NOT NULL AND sync_status NOT IN ('r', 'y')),
  'copied_mb', (SELECT floor(sum(bytes_processed) / 1e6) FROM pg_stat_progress_copy WHERE command = 'COPY FROM'),
  'slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE wal_status IS DISTINCT FROM 'lost'),
  'idle_slots', ARRAY(SELECT slot_name FROM pg_replication_slots
    WHERE database = current_database() AND slot_name LIKE 'spk\_%' AND NOT active AND wal_status <> 'lost'),
  'sequences', (SELECT coalesce(jsonb_object_agg(name, entry), '{}') FROM sequences
    WHERE coalesce(expression, '') NOT LIKE '%snowflake.%'),
  'views', ARRAY(SELECT jsonb_build_object('name', name, 'is_populated', relispopulated) FROM relations
    WHERE relkind = 'm' ORDER BY oid),
  'extensions', ARRAY(SELECT quote_ident(extname) FROM pg_extension),
  'has_large_objects', EXISTS (SELECT FROM pg_largeobject_metadata))
WHERE NOT pg_is_in_recovery()
