-- Returns where this instance's history leaves an earlier timeline, as {timeline, position, history}. `history` is a
-- checksum of that timeline's own history file, as in instance-state.sql. Returns no row if the timeline is not in
-- this instance's history, and fails unless this instance is a primary.
SELECT jsonb_build_object('timeline', fields[1]::int, 'position', fields[2]::pg_lsn - '0/0', 'history',
  CASE WHEN fields[1]::int > 1 THEN
    encode(sha256(pg_read_binary_file(format('pg_wal/%s.history', lpad(upper(to_hex(fields[1]::int)), 8, '0')))), 'hex')
  END) AS timeline_fork
FROM pg_read_file(format('pg_wal/%s.history', left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))) AS history,
  regexp_matches(history, '^(\d+)\t(\S+)', 'gn') AS fields
WHERE fields[1] = :'timeline'
