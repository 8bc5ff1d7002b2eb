-- Returns the size of this instance's databases, the free space on the disk that contains its WAL, and its average WAL
-- volume per second since the statistics were reset, all in bytes.
-- Writes: a temporary table, for the output of df, which it runs
CREATE TEMP TABLE disk (line text);
COPY disk FROM PROGRAM 'df -Pk pg_wal/';
SELECT jsonb_build_object('size', (SELECT sum(pg_database_size(oid)) FROM pg_database),
  'free', (SELECT max(substring(line FROM '(\d+) +\d+% ')::numeric) * 1024 FROM disk),
  'wal_rate', round(wal_bytes / greatest(extract(epoch FROM now() - stats_reset), 600)))
FROM pg_stat_wal
