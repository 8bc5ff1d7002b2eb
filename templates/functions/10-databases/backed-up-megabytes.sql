-- How much pgBackRest has backed up on an instance. It keeps that in its lock file, and logs nothing until the end.
SELECT coalesce(floor(max(substring(content FROM '"szCplt":(\d+)')::bigint) / 1e6), 0)
FROM concat('/tmp/pgbackrest/', :'instance') AS directory, pg_ls_dir(directory, true, false) AS file,
  pg_read_file(directory || '/' || file, 0, 4096, true) AS content
WHERE file LIKE '%backup%.lock'
