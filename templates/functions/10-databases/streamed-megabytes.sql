-- Returns the megabytes that a primary has sent in the base backups that are creating new replicas.
SELECT coalesce(floor(sum(backup_streamed) / 1e6), 0) FROM pg_stat_progress_basebackup
