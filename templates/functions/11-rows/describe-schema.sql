-- Describes this node's schema, from the catalogs alone. Returns:
--   schema    {OBJECT: {PART: DEFINITION}}, where a part is a column, an index, a grant and so on
--   local     the tables that this node does not replicate
--   digests   {OBJECT: {definition: HASH}}, a short form of both. Backups save it for a later comparison
-- Materialized views and sequences are left out, because each node has its own. So are the objects of extensions.
--
-- Equal schemas can look different. Copying a node dumps its SQL expressions and parses them again, which moves casts
-- and parentheses. Nodes may also generate different names for constraints and indexes. So constraints and indexes are
-- identified by their definitions, without casts and parentheses. Queries also lose the aliases that parsing adds.
SET TimeZone = UTC;
WITH schemas AS (
    SELECT * FROM pg_namespace
    WHERE nspname !~ '^(pg_.*|information_schema|spock|snowflake|plan_recovery|plan_comparison)$'),
  of_extensions AS (SELECT classid, objid FROM pg_depend WHERE deptype = 'e'),
  relations AS (
    SELECT oid AS id, oid::regclass::text AS name, * FROM pg_class
    WHERE relnamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)
      AND (relkind IN ('v', 'c')
        OR relkind IN ('r', 'p') AND oid IN (SELECT set_reloid FROM spock.replication_set_table))),
  routines AS (
    SELECT oid::regprocedure::text AS name, * FROM pg_proc
    WHERE pronamespace IN (SELECT oid FROM schemas) AND (tableoid, oid) NOT IN (TABLE of_extensions)),
  types AS (
    SELECT oid::regtype::text AS name, * FROM pg_type
    WHERE typtype IN ('e', 'd') AND typnamespace IN (SELECT oid FROM schemas)
      AND (tableoid, oid) NOT IN (TABLE of_extensions)),
  lists AS (
    SELECT name, coalesce(relacl, acldefault('r', relowner)) AS acl FROM relations
    UNION ALL SELECT format('%s.%I', name, attname), attacl FROM relations JOIN pg_attribute ON attrelid = id
    UNION ALL SELECT name, coalesce(proacl, acldefault('f', proowner)) FROM routines
    UNION ALL SELECT format('schema %I', nspname), coalesce(nspacl, acldefault('n', nspowner)) FROM schemas),
  queries (parent, part, query) AS (
    SELECT name, 'query', pg_get_viewdef(id) FROM relations WHERE relkind = 'v'
    UNION ALL SELECT name, format('rule %I', rulename), ev_enabled::text || pg_get_ruledef(r.oid)
    FROM relations JOIN pg_rewrite AS r ON ev_class = id AND rulename <> '_RETURN'
    UNION ALL SELECT name, format('definition of trigger %I', tgname), pg_get_triggerdef(t.oid)
    FROM relations JOIN pg_trigger AS t ON tgrelid = id AND NOT tgisinternal
    WHERE tgnargs > 0 OR tgqual IS NOT NULL OR tgattr <> '' OR tgdeferrable
    UNION ALL SELECT name, 'body', pg_get_function_sqlbody(oid) FROM routines WHERE prosqlbody IS NOT NULL
    UNION ALL SELECT name, 'signature', concat(pg_get_function_arguments(oid), pg_get_function_result(oid)) FROM routines
    UNION ALL SELECT name, 'configuration', proconfig::text FROM routines WHERE proconfig IS NOT NULL),
  objects (parent, part, definition) AS (
    SELECT name, NULL, concat('owned by ', relowner::regrole, CASE WHEN relrowsecurity THEN ', with row security' END)
    FROM relations
    UNION ALL SELECT parent, part, 'version ' || to_hex(hashtext(regexp_replace(query,
      '::(character varying|double precision|[a-z_.]+)([[][]])?| AS ("[^"]*"|\w+)(?=,|\)|;|\n|$)|[()]', '', 'g'))) FROM queries
    UNION ALL SELECT name, 'forced row security', 'on' FROM relations WHERE relforcerowsecurity
    UNION ALL SELECT name, 'option ' || option_name, option_value
    FROM relations, pg_options_to_table(reloptions) WHERE relkind = 'v'
    UNION ALL SELECT name, 'list of columns', string_agg(quote_ident(attname), ', ' ORDER BY attnum)
    FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 WHERE relkind = 'v' GROUP BY name
    UNION ALL SELECT name, format('identity of column %I', attname), CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END
    FROM relations JOIN pg_attribute ON attrelid = id AND attidentity <> '' AND NOT attisdropped
    WHERE NOT relispartition
    UNION ALL SELECT name, format('column %I', attname), concat_ws(' ', format_type(atttypid, atttypmod),
      'COLLATE ' || nullif(nullif(attcollation, 0), 100)::regcollation, CASE WHEN attnotnull THEN 'NOT NULL' END,
      CASE attgenerated WHEN '' THEN 'DEFAULT ' ELSE 'GENERATED AS ' END || translate(pg_get_expr(adbin, adrelid), '()', ''))
    FROM relations JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped
    LEFT JOIN pg_attrdef ON (adrelid, adnum) = (id, attnum) WHERE relkind <> 'v'
    UNION ALL SELECT name, format('option %s of column %I', option_name, attname), option_value
    FROM relations JOIN pg_attribute ON attrelid = id AND attoptions IS NOT NULL AND NOT attisdropped,
      pg_options_to_table(attoptions) WHERE option_name !~ '^(n_distinct|pg_attver)'
    UNION ALL SELECT name, 'replica identity', CASE relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE (
      SELECT substring(pg_get_indexdef(indexrelid) FROM ' USING (.*)')
      FROM pg_index WHERE indrelid = id AND indisreplident) END
    FROM relations WHERE relkind = 'r' AND relreplident <> 'd'
    UNION ALL SELECT name, 'partition key', pg_get_partkeydef(id) FROM relations WHERE relkind = 'p'
    UNION ALL SELECT name, format('parent %s', inhparent::regclass), coalesce(pg_get_expr(relpartbound, 0), 'present')
    FROM relations JOIN pg_inherits ON inhrelid = id
    UNION ALL SELECT name, format('replication of column %I', attname), 'turned off'
    FROM relations JOIN spock.replication_set_table ON set_reloid = id AND set_att_list IS NOT NULL
    JOIN pg_attribute ON attrelid = id AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
    WHERE attname <> ALL (set_att_list)
    UNION ALL SELECT format('the replication set %s', set_name), NULL, 'for ' || concat_ws(', ',
      CASE WHEN replicate_insert THEN 'INSERT' END, CASE WHEN replicate_update THEN 'UPDATE' END,
      CASE WHEN replicate_delete THEN 'DELETE' END, CASE WHEN replicate_truncate THEN 'TRUNCATE' END)
    FROM spock.replication_set WHERE set_name IN ('default', 'default_insert_only', 'ddl_sql')
    UNION ALL SELECT name, 'constraint ' || pg_get_constraintdef(c.oid), 'present'
    FROM (SELECT id, name FROM relations UNION ALL SELECT oid, name FROM types) AS parents
    JOIN pg_constraint AS c ON id = greatest(conrelid, contypid) WHERE contype NOT IN ('n', 't')
    UNION ALL SELECT name, concat(CASE WHEN indisunique THEN 'unique ' END, 'index ',
      substring(pg_get_indexdef(indexrelid) FROM ' USING (.*)')), 'present'
    FROM relations JOIN pg_index ON indrelid = id
    WHERE indisvalid AND indexrelid NOT IN (SELECT conindid FROM pg_constraint WHERE contype IN ('p', 'u', 'x'))
    UNION ALL SELECT name, format('trigger %I', tgname), format('calling %s, mode %s%s', tgfoid::regproc, tgenabled, tgtype)
    FROM relations JOIN pg_trigger ON tgrelid = id AND NOT tgisinternal
    WHERE tgfoid NOT IN (SELECT oid FROM pg_proc WHERE pronamespace = 'spock'::regnamespace)
    UNION ALL SELECT name, format('policy %I %s %s %s', polname, polcmd, pg_get_expr(polqual, id), pg_get_expr(polwithcheck, id)),
      'for ' || array_to_string(ARRAY(SELECT role::regrole::text FROM unnest(polroles) AS role ORDER BY 1), ', ')
    FROM relations JOIN pg_policy ON polrelid = id
    UNION ALL SELECT name, format('kind of policy %I', polname), 'RESTRICTIVE'
    FROM relations JOIN pg_policy ON polrelid = id AND NOT polpermissive
    UNION ALL SELECT name, NULL, 'version ' || to_hex(hashtext(prosrc)) FROM routines
    UNION ALL SELECT name, 'declaration', concat_ws(' ',
      CASE provolatile WHEN 'i' THEN 'IMMUTABLE' WHEN 's' THEN 'STABLE' ELSE 'VOLATILE' END,
      CASE WHEN proisstrict THEN 'STRICT' END, CASE WHEN proleakproof THEN 'LEAKPROOF' END,
      CASE WHEN prosecdef THEN 'SECURITY DEFINER of ' || proowner::regrole END) FROM routines
    UNION ALL SELECT name, 'default', translate(pg_get_expr(typdefaultbin, 0), '()', '')
    FROM types WHERE typdefaultbin IS NOT NULL
    UNION ALL SELECT name, 'constraint NOT NULL', 'present' FROM types WHERE typnotnull
    UNION ALL SELECT name, NULL, coalesce((SELECT string_agg(quote_literal(enumlabel), ', ' ORDER BY enumsortorder)
      FROM pg_enum WHERE enumtypid = types.oid), format_type(typbasetype, typtypmod)) FROM types
    UNION ALL SELECT name, 'grant to ' || CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
      string_agg(DISTINCT privilege_type, ', ')
    -- Ignore grants to the Control Plane's own roles. Each update of the database adds such grants for newly
    -- created objects, so they may differ between nodes.
    FROM lists, aclexplode(nullif(acl, '{}'))
    WHERE privilege_type <> 'MAINTAIN' AND grantee::regrole::text !~ '^pgedge_' GROUP BY 1, 2),
  parts AS (
    SELECT parent, jsonb_object_agg(regexp_replace(coalesce(part, ''),
      '::(character varying|double precision|[a-z_.]+)([[][]])?|[()]', '', 'g'), definition) AS parts
    FROM objects GROUP BY 1),
  local AS (
    SELECT oid::regclass::text AS name FROM pg_class
    WHERE relkind IN ('r', 'p') AND oid NOT IN (SELECT id FROM relations)
      AND relnamespace IN (SELECT oid FROM schemas))
SELECT jsonb_build_object('schema', coalesce(jsonb_object_agg(parent, parts), '{}'), 'local', ARRAY(TABLE local),
  'digests', (SELECT coalesce(jsonb_object_agg(name, jsonb_build_object('definition', digest)), '{}') FROM (
    SELECT parent, to_hex(hashtext(parts::text)) FROM parts
    UNION ALL SELECT name, 'local' FROM local) AS d (name, digest)))
FROM parts
