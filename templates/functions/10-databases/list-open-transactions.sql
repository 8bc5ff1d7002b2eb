-- Describes up to three open transactions that prevent a replication slot from being created or advanced, oldest first.
SELECT to_jsonb(ARRAY(SELECT format('%s, open since %s', name, date_trunc('second', began)) FROM (
  SELECT format('the transaction of session %s (user %s, application "%s")', pid, usename, application_name), xact_start
  FROM pg_stat_activity WHERE backend_xid IS NOT NULL AND backend_type = 'client backend'
    AND application_name NOT LIKE '%\_copy' -- leaves out the sessions in which Spock copies tables
    AND (xact_start < now() - interval '30 s'
      OR pid IN (SELECT unnest(pg_blocking_pids(active_pid)) FROM pg_replication_slots))
  UNION ALL SELECT format('the prepared transaction %L', gid), prepared FROM pg_prepared_xacts) AS open (name, began)
  ORDER BY began LIMIT 3))
