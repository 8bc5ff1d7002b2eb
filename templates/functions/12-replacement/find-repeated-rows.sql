-- The rows of tables without a key that this node got both in its copy and from another node, up to the end of the copy.
-- Returns {cutoff, tables: {TABLE: {HASH: COUNT}}}. The application may have written such rows twice itself.
DO $$ DECLARE cutoff timestamptz; member text; counts jsonb; tables jsonb := '{}';
BEGIN
  SELECT max(pg_xact_commit_timestamp(xmin)) INTO cutoff FROM spock.local_sync_status;
  FOR member IN SELECT (pg_identify_object('pg_class'::regclass, oid, 0)).identity FROM pg_class
    WHERE relkind = 'r' AND oid IN (SELECT set_reloid FROM spock.replication_set_table)
      AND oid NOT IN (SELECT indrelid FROM pg_index WHERE indisprimary OR indisreplident)
  LOOP
    EXECUTE format('SELECT jsonb_object_agg(hash, count) FROM (
      SELECT md5(ROW(t.*)::text) AS hash, count(*) FROM ONLY %s AS t WHERE pg_xact_commit_timestamp(xmin) <= $1
      GROUP BY 1 HAVING min(age(xmin)) < max(age(xmin))) AS repeated', member) INTO counts USING cutoff;
    IF counts IS NOT NULL THEN tables := tables || jsonb_build_object(member, counts); END IF;
  END LOOP;
  PERFORM set_config('plan.repeated', jsonb_build_object('cutoff', cutoff, 'tables', tables)::text, false);
END $$;
SELECT current_setting('plan.repeated')
