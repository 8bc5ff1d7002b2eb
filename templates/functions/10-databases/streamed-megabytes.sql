-- How much a primary has sent to the replicas that are being copied from it.
SELECT coalesce(floor(sum(backup_streamed) / 1e6), 0) FROM pg_stat_progress_basebackup
