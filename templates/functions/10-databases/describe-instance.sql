-- Lists roles, settings, database privileges and other objects that are not copied to a new node with the
-- schema. Returns {OBJECT: {definition, sql}}:
--   definition   a hash for comparing nodes. The value itself is not returned, because a setting may be a secret
--   sql          the statement that recreates the object on a new node. It is omitted where running it would be unsafe:
--                for example, an application's or extension's setting may be meant for only one node
WITH own AS (SELECT * FROM pg_database WHERE datname = current_database()),
  roles AS (SELECT * FROM pg_roles WHERE rolname !~ '^pg_'),
  settings AS (
    SELECT name, value,
      concat_ws(' in ', 'role ' || nullif(setrole, 0)::regrole, 'database ' || quote_ident(datname)) AS scope,
      CASE WHEN name !~ '[.]' AND setdatabase = own.oid THEN format('ALTER %sDATABASE %I SET %s TO %s',
        'ROLE ' || nullif(setrole, 0)::regrole || ' IN ', datname, name, literals) END AS sql
    FROM pg_db_role_setting LEFT JOIN own ON own.oid = setdatabase,
      pg_options_to_table(setconfig) AS option (name, value),
      -- Split a list setting such as search_path into its elements, because SET needs one literal for each.
      -- Postgres stores the list as a single string, in which elements may be quoted.
      coalesce((SELECT string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', ')
        FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^,\s]+)', 'g') AS part
        WHERE name ~ '^(search_path|temp_tablespaces|.*_preload_libraries)$'), quote_literal(value)) AS literals
    WHERE setdatabase = 0 OR own.oid IS NOT NULL),
  grants AS (
    SELECT grantee, string_agg(format('GRANT %s ON DATABASE %I TO %s%s;', privilege_type, datname,
      CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END), ' ' ORDER BY privilege_type) AS sql
    FROM own, LATERAL (SELECT grantee, privilege_type, bool_or(is_grantable) AS is_grantable
      FROM aclexplode(coalesce(datacl, acldefault('d', datdba))) GROUP BY 1, 2) AS privileges GROUP BY 1),
  objects (name, definition, sql) AS (
    SELECT format('the setting %s of %s', name, coalesce(nullif(scope, ''), 'all roles')), coalesce(sql, value), sql
    FROM settings
    UNION ALL SELECT format('the privileges of %s on the database', grantee_name), coalesce(sql, ''),
      format('REVOKE ALL ON DATABASE %I FROM %s; %s', current_database(), grantee_name, sql)
    FROM grants FULL JOIN (SELECT unnest(ARRAY[0, datdba]) FROM own) AS defaults (grantee) USING (grantee),
      concat(CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) AS grantee_name
    UNION ALL SELECT 'the owner, locale or connection limit of the database',
      ROW(datdba::regrole, encoding, datcollate, datconnlimit)::text, NULL FROM own
    UNION ALL SELECT format('the database %I', datname), '', NULL FROM pg_database WHERE datname <> current_database()
    UNION ALL SELECT format('the role %I', rolname),
      ROW(rolsuper, rolinherit, rolcreaterole, rolcreatedb, rolcanlogin, rolreplication, rolbypassrls,
        rolconnlimit)::text, NULL
    FROM roles
    UNION ALL SELECT format('the membership of %s in %s', member::regrole, roleid::regrole), bool_or(admin_option)::text, NULL
    FROM pg_auth_members WHERE member IN (SELECT oid FROM roles) GROUP BY member, roleid
    -- List the ALTER SYSTEM settings, except those set by pgBackRest, the Control Plane or these scripts.
    UNION ALL SELECT format('the ALTER SYSTEM setting %s', name), setting, NULL FROM pg_file_settings
    WHERE sourcefile LIKE '%/postgresql.auto.conf'
      AND name !~ '^(recovery_|restore_command|primary_|archive_mode|spock.readonly|default_transaction_read_only)')
SELECT jsonb_object_agg(name, jsonb_strip_nulls(jsonb_build_object(
  'definition', encode(substr(sha256(textsend(definition)), 1, 6), 'hex'), 'sql', sql)))
FROM objects
