-- Returns {NODE: {id, dsn}} for every Spock node that this node knows. The DSN that this node stores for
-- itself may be stale, because the Control Plane updates only the DSNs of subscriptions. So this node's DSN
-- is built instead: a provider's DSN supplies the certificate paths, and the local host and port are added.
WITH providers AS (
  SELECT sub_origin, regexp_replace(if_dsn, '(^| )(ssl)?password *= *(''[^'']*''|[^ ]*)', '', 'g') AS dsn
  FROM spock.subscription JOIN spock.node_interface ON if_id = sub_origin_if)
SELECT jsonb_object_agg(node_name, jsonb_build_object('id', node_id, 'dsn', CASE
  WHEN node_id = (SELECT node_id FROM spock.local_node)
  THEN (SELECT min(dsn) FROM providers) || format(' host=%s port=%s', local_host, current_setting('port'))
  ELSE (SELECT min(dsn) FROM providers WHERE sub_origin = node_id) END))
FROM spock.node, CAST(CASE WHEN inet_server_addr() IS NULL THEN current_setting('unix_socket_directories')
  ELSE 'localhost' END AS text) AS local_host
