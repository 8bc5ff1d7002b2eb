-- Prints a line of JSON for each table: a digest of all rows, one of those that every node should have, and the notes of
-- the probes that start with :note. Probes are left out of the digests, because one that failed stays failed after a repair.

SELECT format(
  $$SELECT json_build_object(
      'table', %1$L,
      'all', count(*) FILTER (WHERE NOT is_probe) || ' rows, '
        || left(md5(coalesce(string_agg(line, '' ORDER BY line) FILTER (WHERE NOT is_probe), '')), 6),
      'replicated', count(*) FILTER (WHERE is_replicated AND NOT is_probe) || ' rows, '
        || left(md5(coalesce(string_agg(line, '' ORDER BY line) FILTER (WHERE is_replicated AND NOT is_probe), '')), 6),
      'probes', coalesce(json_agg(note) FILTER (WHERE starts_with(note, %3$L)), '[]'))::jsonb
    FROM (SELECT t::text COLLATE "C", %2$s, coalesce(to_jsonb(t) ->> 'note', '') FROM %1$s AS t) AS r (line, is_replicated, note),
      starts_with(note, 'probe ') AS is_probe$$,
  oid::regclass, CASE relname WHEN 'sessions' THEN 'false' WHEN 'contacts' THEN 'shared' ELSE 'true' END, :'note')
FROM pg_class
WHERE relkind = 'r'
  AND relnamespace IN (SELECT oid FROM pg_namespace WHERE nspname IN ('public', 'shop', 'Back Office')) \gexec
