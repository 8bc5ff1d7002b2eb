-- Terminates the apply worker of a subscription, but only if the worker is waiting for data. Spock starts a new one.
-- Writes: pg_terminate_backend
SELECT count(pg_terminate_backend(pid, 5000)) AS restarted_workers FROM pg_stat_activity, spock.subscription
WHERE sub_slot_name = :'slot' AND backend_type = format('spock apply %s:%s', datid, sub_id)
  AND wait_event_type = 'Extension'
