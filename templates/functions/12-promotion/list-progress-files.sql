-- Returns the files of Spock's progress table and of its index, each as DATABASE/FILE, which is how pg_waldump names
-- them. All instances of a node have the same files.
SELECT coalesce(jsonb_agg(format('%s/%s', d.oid, c.relfilenode)), '[]') AS progress_files
FROM pg_database AS d, pg_class AS c
WHERE d.datname = current_database() AND (c.oid = to_regclass('spock.progress')
  OR c.oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = to_regclass('spock.progress')))
