-- Keeps this node from applying replicated commits twice. For each subscription that is not streaming,
-- advances its replication origin to the last commit that this node has applied. Returns the providers
-- whose origin could not be advanced.
-- Why the origin lags: Spock 5 logs an applied commit under the provider's node id, not under the
-- subscription's origin. So WAL replay advances only the LSN of that node id.
-- Why that LSN is not used: Postgres keeps only the highest value, which may be from before the provider
-- was replaced or promoted. The right LSN is read from the last commit record in the local WAL instead.
-- Writes: pg_replication_origin_advance, and temporary objects
CREATE TEMP TABLE stale AS
SELECT node_name, node_id, sub_id, roident, roname, o.xmin AS created_by, NULL::pg_lsn AS target
FROM spock.subscription JOIN spock.node ON node_id = sub_origin
JOIN pg_replication_origin AS o ON roname = sub_slot_name
JOIN pg_replication_origin_status ON local_id = node_id
WHERE remote_lsn > coalesce(pg_replication_origin_progress(roname, false), '0/0');

-- The table `stale` lists the subscriptions whose origin lags. This function removes those that are now
-- streaming, or have reached their target LSN.
CREATE FUNCTION pg_temp.forget_streaming() RETURNS void LANGUAGE sql AS $$
  SELECT pg_stat_clear_snapshot();
  DELETE FROM stale WHERE target <= coalesce(pg_replication_origin_progress(roname, false), '0/0') OR EXISTS (
    SELECT FROM pg_stat_activity
    WHERE backend_type = format('spock apply %s:%s', datid, sub_id) AND wait_event_type = 'Extension') $$;

-- Sets each subscription's target to the LSN of its last applied commit, searching the WAL from the newest
-- segment. If a subscription was created or its origin was set after that commit, the origin is left alone.
DO $$ DECLARE segment segments; deadline timestamptz := clock_timestamp() + interval '10 s';
BEGIN
  PERFORM pg_temp.forget_streaming();
  -- Leave all origins alone if any provider forwards commits from a third node to this one.
  -- Such a commit carries an LSN from the provider's WAL, which is a wrong position for the third node.
  IF EXISTS (SELECT FROM spock.subscription WHERE sub_forward_origins <> '{}') THEN RETURN; END IF;
  FOR segment IN SELECT * FROM segments ORDER BY first DESC LOOP
    EXIT WHEN clock_timestamp() > deadline OR NOT EXISTS (SELECT FROM stale WHERE target IS NULL);
    WITH records AS MATERIALIZED (
      SELECT start_lsn, xid, record_type,
        regexp_match(description, '(?:origin: node|^set) ([0-9]+)[,;] lsn ([0-9A-F/]+)') AS origin
      FROM pg_temp.list_records(segment.first, least(segment.next + 65536, pg_current_wal_flush_lsn()))
      WHERE (resource_manager, record_type) IN (('Transaction', 'COMMIT'), ('ReplicationOrigin', 'SET')))
    UPDATE stale SET target = (
      SELECT CASE WHEN record_type = 'SET' OR age(created_by) BETWEEN 0 AND age(xid) THEN '0/0' ELSE origin[2]::pg_lsn END
      FROM records WHERE origin[1]::oid = CASE record_type WHEN 'SET' THEN roident ELSE node_id END
      ORDER BY start_lsn DESC LIMIT 1)
    WHERE target IS NULL;
  END LOOP;
END $$;

-- Advances the replication origins. This is retried, because a Spock worker locks its origin for up to 30 s while
-- it tries to connect.
DO $$ DECLARE subscription stale; deadline timestamptz := clock_timestamp() + interval '35 s';
BEGIN
  LOOP
    PERFORM pg_temp.forget_streaming();
    FOR subscription IN SELECT * FROM stale WHERE target IS NOT NULL LOOP
      BEGIN
        PERFORM pg_replication_origin_advance(subscription.roname, subscription.target);
      EXCEPTION WHEN object_in_use THEN PERFORM pg_sleep(0.1);
      END;
    END LOOP;
    EXIT WHEN NOT FOUND OR clock_timestamp() > deadline;
  END LOOP;
END $$;
SELECT to_jsonb(ARRAY(SELECT node_name FROM stale ORDER BY 1))
