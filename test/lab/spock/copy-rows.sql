-- Prints a script that gives another node this node's replicated rows, without replicating them.

SELECT 'BEGIN; SELECT spock.repair_mode(true); SET LOCAL session_replication_role = replica;';

SELECT format(
  $$SELECT format('DELETE FROM %1$s WHERE %2$s; INSERT INTO %1$s SELECT * FROM json_populate_recordset(NULL::%1$s, %%L);',
    coalesce(json_agg(t), '[]')) FROM %1$s AS t WHERE %2$s$$,
  oid::regclass, CASE relname WHEN 'contacts' THEN 'shared' ELSE 'true' END)
FROM pg_class
WHERE relkind = 'r' AND relname NOT IN ('sessions', 'documents')
  AND relnamespace IN (
    SELECT oid FROM pg_namespace WHERE nspname IN ('public', 'shop', 'Back Office') OR nspname ^@ 'pgbench_') \gexec

SELECT 'COMMIT;';
