-- Returns {NODE: {id, dsn}} for every Spock node that this node knows. The local node's own DSN may be stale, because
-- the Control Plane updates only the DSNs that subscriptions use. So the local DSN is built from a provider's DSN,
-- which has the right certificate paths, plus the local host and port.
WITH providers AS (
  SELECT sub_origin, regexp_replace(if_dsn, '(^| )(ssl)?password *= *(''[^'']*''|[^ ]*)', '', 'g') AS dsn
  FROM spock.subscription JOIN spock.node_interface ON if_id = sub_origin_if)
SELECT jsonb_object_agg(node_name, jsonb_build_object('id', node_id, 'dsn', CASE
  WHEN node_id = (SELECT node_id FROM spock.local_node)
  THEN (SELECT min(dsn) FROM providers) || format(' host=%s port=%s', local_host, current_setting('port'))
  ELSE (SELECT min(dsn) FROM providers WHERE sub_origin = node_id) END))
FROM spock.node, CAST(CASE WHEN inet_server_addr() IS NULL THEN current_setting('unix_socket_directories')
  ELSE 'localhost' END AS text) AS local_host
