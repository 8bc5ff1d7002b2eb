-- Makes a subscription resume at another position. Its worker holds the origin for a moment each time it tries to connect.
-- Writes: pg_replication_origin_advance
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
      PERFORM pg_sleep(0.1);
    END;
  END LOOP;
END $$
