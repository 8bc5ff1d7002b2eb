-- The tables whose changes a copied node has discarded: after an error, or because a row that it had just copied looked
-- newer than an update that was committed during the copy.
SELECT coalesce(jsonb_agg(name), '[]') FROM (
  SELECT coalesce(table_schema || '.' || table_name, 'unknown tables') FROM spock.exception_log
  UNION
  SELECT relname FROM spock.resolutions
  WHERE conflict_type LIKE 'update%' AND conflict_resolution = 'keep_local' AND local_timestamp > remote_timestamp
    AND relname IN (SELECT sync_nspname || '.' || sync_relname FROM spock.local_sync_status WHERE sync_kind = 'd')
  LIMIT 10) AS tables (name)
