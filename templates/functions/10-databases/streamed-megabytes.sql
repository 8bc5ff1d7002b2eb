-- Returns how many megabytes a primary has sent to new replicas in the running base backups.
SELECT coalesce(floor(sum(backup_streamed) / 1e6), 0) FROM pg_stat_progress_basebackup
