-- Prints a line of JSON for each table: a digest of all rows, one of those that every node should have, and the notes of
-- the probes that start with :note. Probes are left out of the digests, because one that failed stays failed after a repair.

SELECT format(
  $$SELECT json_build_object(
      'table', %1$L,
      'all', count(*) FILTER (WHERE NOT is_probe) || ' rows, '
        || left(md5(coalesce(sum(digest) FILTER (WHERE NOT is_probe), 0)::text), 6),
      'replicated', count(*) FILTER (WHERE is_replicated AND NOT is_probe) || ' rows, '
        || left(md5(coalesce(sum(digest) FILTER (WHERE is_replicated AND NOT is_probe), 0)::text), 6),
      'probes', coalesce(json_agg(note) FILTER (WHERE starts_with(note, %3$L)), '[]'))::jsonb
    FROM (SELECT ('x' || left(md5(t::text), 15))::bit(60)::bigint, %2$s, %4$s FROM %1$s AS t OFFSET 0) AS r (digest, is_replicated, note),
      starts_with(note, 'probe ') AS is_probe$$,
  oid::regclass, CASE relname WHEN 'sessions' THEN 'false' WHEN 'contacts' THEN 'shared' ELSE 'true' END, :'note',
  CASE WHEN relname ~ '^(writes$|documents$|pgbench_)' THEN $$''$$ ELSE 'note' END)
FROM pg_class
WHERE relkind = 'r'
  AND relnamespace IN (SELECT oid FROM pg_namespace WHERE nspname IN ('public', 'shop', 'Back Office') OR nspname ~ '^pgbench_') \gexec
