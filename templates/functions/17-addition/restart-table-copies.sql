-- Restarts each table copy whose sync worker has died, and returns those tables. In Spock 5.0, such a worker can die
-- while it catches up, and the subscription then waits for it forever. The rows copied so far are deleted first,
-- because a new copy would conflict with them.
-- Writes: DELETE of the rows that have been copied, which does not replicate, and a restart of the subscription
DO $$ DECLARE copy record; restarted text[] := '{}';
BEGIN
  FOR copy IN
    SELECT *, format('%I.%I', sync_nspname, sync_relname) AS name FROM spock.local_sync_status
    WHERE sync_relname IS NOT NULL AND sync_status IN ('d', 'w', 'u') -- copying, waiting and catching up
      AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE backend_type LIKE 'spock sync %')
  LOOP
    EXECUTE format('LOCK %s IN EXCLUSIVE MODE', copy.name);
    PERFORM spock.repair_mode(true);
    -- The copy includes partitions, but not tables that inherit from this one. Rows without a replication
    -- origin were written by a local client, and are kept.
    PERFORM FROM pg_temp.run_as_owner(copy.name::regclass, 'result int', format(
      'WITH deleted AS (DELETE FROM %s %s WHERE (pg_xact_commit_timestamp_origin(xmin)).roident <> 0) SELECT 1',
      (SELECT 'ONLY' FROM pg_class WHERE oid = copy.name::regclass AND relkind <> 'p'), copy.name)) AS (result int);
    UPDATE spock.local_sync_status SET sync_status = 'i'
    WHERE (sync_subid, sync_nspname, sync_relname) = (copy.sync_subid, copy.sync_nspname, copy.sync_relname);
    PERFORM pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE backend_type = format('spock apply %s:%s', datid, copy.sync_subid);
    restarted := restarted || copy.name;
  END LOOP;
  PERFORM pg_temp.close_sandbox();
  PERFORM set_config('plan.restarted', to_jsonb(restarted)::text, false);
END $$;
SHOW plan.restarted
