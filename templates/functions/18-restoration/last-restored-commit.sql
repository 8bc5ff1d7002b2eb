-- Returns the time of the last commit that was restored from the backup. That is the latest commit before `created_at`,
-- the time at which the restore created the database again.
SELECT max(at)
FROM CAST(pg_snapshot_xmax(pg_current_snapshot())::text AS bigint) AS next,
  generate_series(greatest(next - 100000, 3), next) AS id, pg_xact_commit_timestamp(id::text::xid8::xid) AS at
WHERE at < :'created_at'
