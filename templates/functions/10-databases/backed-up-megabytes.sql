-- Returns the megabytes that a running pgBackRest backup has completed on an instance. pgBackRest logs nothing until
-- the end, so the figure comes from its lock file. That file is in a directory of the instance's own since Control
-- Plane 0.9, and in a shared directory before that.
SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
FROM unnest(ARRAY['/tmp/pgbackrest', '/tmp/pgbackrest/' || :'instance']) AS directory,
  pg_ls_dir(directory, true, false) AS file,
  pg_read_file(directory || '/' || file, 0, 4096, true) AS content
WHERE file LIKE '%backup%.lock'
