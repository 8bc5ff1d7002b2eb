-- Whether this node has replicated rows that it committed after one time and up to another. Tables are read only
-- if it committed anything then, and for rows that have not been changed since.
SET plan.after = :'after';
SET plan.before = :'before';
SET plan.found = 'false';
DO $$ DECLARE ids xid[]; member record; has_rows boolean;
BEGIN
  SELECT array_agg(id::text::xid8::xid) INTO ids
  FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
    generate_series(greatest(next - 1000000, 3), next) AS id,
    pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
  WHERE c.roident = 0 AND extract(epoch FROM c.timestamp) > current_setting('plan.after')::numeric
    AND extract(epoch FROM c.timestamp) <= current_setting('plan.before')::numeric;
  FOR member IN SELECT set_reloid, pg_get_expr(set_row_filter, set_reloid) AS filter
    FROM spock.replication_set_table WHERE ids IS NOT NULL
  LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s WHERE xmin = ANY ($1) AND %s)',
      member.set_reloid, coalesce(member.filter, 'true')) INTO has_rows USING ids;
    IF has_rows THEN PERFORM set_config('plan.found', 'true', false); RETURN; END IF;
  END LOOP;
END $$;
SELECT current_setting('plan.found')
