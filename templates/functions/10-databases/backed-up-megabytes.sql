-- Returns the megabytes that a running pgBackRest backup has completed on an instance. pgBackRest logs nothing until
-- the end, so the figure comes from its lock file. Since Control Plane 0.9, each instance has its own directory for
-- that file. Earlier versions use a shared directory.
SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
FROM unnest(ARRAY['/tmp/pgbackrest', '/tmp/pgbackrest/' || :'instance']) AS directory,
  pg_ls_dir(directory, true, false) AS file,
  pg_read_file(directory || '/' || file, 0, 4096, true) AS content
WHERE file LIKE '%backup%.lock'
