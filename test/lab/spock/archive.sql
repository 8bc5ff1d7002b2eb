-- Closes a WAL segment, and fails unless it is archived within a minute.

DO $$
DECLARE
  segment text;
BEGIN
  PERFORM pg_create_restore_point('lab');
  segment := pg_walfile_name(pg_switch_wal() - 1);
  FOR attempt IN 1..120 LOOP
    PERFORM pg_stat_clear_snapshot();
    IF (SELECT last_archived_wal >= segment FROM pg_stat_archiver) THEN RETURN; END IF;
    PERFORM pg_sleep(0.5);
  END LOOP;
  RAISE 'segment % is not archived', segment;
END $$;
