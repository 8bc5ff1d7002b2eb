-- Makes a subscription resume at the given LSN, by moving its replication origin. Spock's apply worker
-- locks the origin briefly each time it tries to connect, so the move is retried for 20 s. After 2 s, a
-- worker that still has the lock is terminated: it is stuck on a dead connection to the old primary.
-- Writes: pg_replication_origin_advance and pg_terminate_backend
SET plan.slot = :'slot';
SET plan.position = :'position';
DO $$ BEGIN
  FOR attempt IN REVERSE 200..0 LOOP
    BEGIN
      PERFORM pg_replication_origin_advance(current_setting('plan.slot'),
        '0/0'::pg_lsn + current_setting('plan.position')::numeric), pg_current_xact_id();
      RETURN;
    EXCEPTION WHEN object_in_use THEN
      IF attempt = 0 THEN RAISE; END IF;
      PERFORM pg_terminate_backend(pid) FROM pg_stat_activity, spock.subscription
      WHERE attempt = 180 AND sub_slot_name = current_setting('plan.slot')
        AND backend_type = format('spock apply %s:%s', datid, sub_id) AND wait_event_type = 'Extension';
      PERFORM pg_sleep(0.1);
    END;
  END LOOP;
END $$
