-- If a base backup is waiting for a spread checkpoint, completes that checkpoint at full speed, as pg_basebackup
-- --checkpoint=fast would.
-- Writes: the dirty buffers, which that checkpoint would write anyway
DO $$ BEGIN
  IF EXISTS (SELECT FROM pg_stat_progress_basebackup WHERE phase = 'waiting for checkpoint to finish') THEN
    CHECKPOINT;
  END IF;
END $$;
SELECT to_jsonb(true)
