-- Returns the time of the latest commit before the database was created again. Those commits came from the backup.
SELECT max(at)
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 100000, 3), next) AS id, pg_xact_commit_timestamp(id::text::xid8::xid) AS at
WHERE at < :'created_at'
