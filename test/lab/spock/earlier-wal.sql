-- Takes a node 256 MB into its WAL, so that it is ahead of a new node that replaces it. Closing segments is cheaper
-- than filling them.

DO $$
BEGIN
  WHILE pg_current_wal_lsn() < '0/10000000' LOOP
    PERFORM pg_create_restore_point('lab'), pg_switch_wal();
  END LOOP;
END $$;
