-- Defines `segments`, this node's WAL files, and `list_records`, which reads their records. It calls the library of
-- pg_walinspect without creating the extension.
-- Writes: temporary tables
CREATE FUNCTION pg_temp.list_records(pg_lsn, pg_lsn, OUT start_lsn pg_lsn, OUT end_lsn pg_lsn, OUT prev_lsn pg_lsn,
  OUT xid xid, OUT resource_manager text, OUT record_type text, OUT record_length int, OUT main_data_length int,
  OUT fpi_length int, OUT description text, OUT block_ref text)
RETURNS SETOF record STRICT LANGUAGE c AS 'pg_walinspect', 'pg_get_wal_records_info';

-- Lists one WAL file per segment. After a promotion, a segment can have files on two timelines. Only the
-- file on the later timeline has the whole segment, so that file is used.
CREATE TEMP TABLE segments AS
SELECT DISTINCT ON (first) first, first + bytes AS next, 'pg_wal/' || name AS path
FROM pg_ls_waldir(), pg_size_bytes(current_setting('wal_segment_size')) AS bytes,
  LATERAL (SELECT CASE WHEN name ~ '^[0-9A-F]{24}$' THEN
    (substr(name, 9, 8) || '/0')::pg_lsn + ('x' || substr(name, 17))::bit(32)::bigint * bytes END AS first) AS start
WHERE first < pg_current_wal_flush_lsn() ORDER BY first, name DESC;
