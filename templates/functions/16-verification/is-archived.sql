-- Returns whether the archiver has finished a WAL segment and all earlier ones, waiting up to 5 s for it to do so.
DO $$ BEGIN
  FOR attempt IN 1..50 LOOP
    PERFORM FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready' AND name <= :'segment' || '.ready';
    EXIT WHEN set_config('plan.is_archived', (NOT FOUND)::text, false)::boolean;
    PERFORM pg_sleep(0.1);
  END LOOP;
END $$;
SELECT current_setting('plan.is_archived')
