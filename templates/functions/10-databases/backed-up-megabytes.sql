-- How much pgBackRest has backed up on an instance. It keeps that in its lock file, and logs nothing until the end.
-- Before Control Plane 0.9, an instance has no directory of its own for that.
SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
FROM unnest(ARRAY['/tmp/pgbackrest', '/tmp/pgbackrest/' || :'instance']) AS directory,
  pg_ls_dir(directory, true, false) AS file,
  pg_read_file(directory || '/' || file, 0, 4096, true) AS content
WHERE file LIKE '%backup%.lock'
