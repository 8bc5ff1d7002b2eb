-- The tables without a key in which this node has applied a transaction twice. Spock does that if a subscriber and its
-- provider have both crashed. Tables are read only if a provider's commit times have gone back or repeated.
SET plan.duplicates = '[]';
DO $$ DECLARE times timestamptz[]; member regclass; has_duplicates boolean; names text[] := '{}';
BEGIN
  SELECT array_agg(DISTINCT timestamp) INTO times FROM (
    SELECT c.timestamp, max(c.timestamp) OVER (PARTITION BY c.roident ORDER BY id) AS latest,
      count(*) OVER (PARTITION BY c.roident, c.timestamp) AS commits
    FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
      generate_series(greatest(next - 100000, 3), next) AS id,
      pg_xact_commit_timestamp_origin(id::text::xid8::xid) AS c
    WHERE c.roident <> 0) AS applied
  WHERE timestamp < latest OR commits > 2; -- Spock records its progress in a second commit
  FOR member IN SELECT oid FROM pg_class WHERE relkind = 'r' AND times IS NOT NULL
    AND oid IN (SELECT set_reloid FROM spock.replication_set_table)
    AND oid NOT IN (SELECT indrelid FROM pg_index WHERE indisprimary OR indisreplident)
  LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %s AS t
      WHERE pg_xact_commit_timestamp(xmin) IN (SELECT unnest($1))
      GROUP BY ROW(t.*)::text, pg_xact_commit_timestamp(xmin) HAVING count(DISTINCT xmin::text) > 1)', member)
    INTO has_duplicates USING times;
    IF has_duplicates THEN names := names || (pg_identify_object('pg_class'::regclass, member, 0)).identity; END IF;
  END LOOP;
  PERFORM set_config('plan.duplicates', to_jsonb(names)::text, false);
END $$;
SELECT current_setting('plan.duplicates')
