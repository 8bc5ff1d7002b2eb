-- Returns how many megabytes a running pgBackRest backup has copied from an instance so far. pgBackRest logs nothing
-- until the backup ends, so the figure is read from its lock file. Since Control Plane 0.9, each instance has its own
-- lock directory. Earlier versions share one directory, so both places are searched.
SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
FROM unnest(ARRAY['/tmp/pgbackrest', '/tmp/pgbackrest/' || :'instance']) AS directory,
  pg_ls_dir(directory, true, false) AS file,
  pg_read_file(directory || '/' || file, 0, 4096, true) AS content
WHERE file LIKE '%backup%.lock'
