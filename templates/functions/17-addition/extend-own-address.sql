-- Extends the connection string that this Spock node uses to connect to itself. The given instances, [{PeerHost,
-- PeerPort}], are put first. Instances that are already in that string are skipped.
-- Writes: UPDATE spock.node_interface
WITH own AS (
    SELECT if_id, if_dsn FROM spock.node_interface JOIN spock.local_node ON if_id = node_local_interface),
  missing AS (
    SELECT "PeerHost" AS host, "PeerPort" AS port
    FROM jsonb_to_recordset(:'instances') AS ("PeerHost" text, "PeerPort" text)
    EXCEPT SELECT string_to_table(substring(if_dsn, '\mhost=(\S+)'), ','),
      string_to_table(substring(if_dsn, '\mport=(\S+)'), ',') FROM own)
UPDATE spock.node_interface
SET if_dsn = regexp_replace(regexp_replace(if_dsn, '\mhost=', 'host=' || hosts), '\mport=', 'port=' || ports)
FROM (SELECT string_agg(host || ',', '') AS hosts, string_agg(port || ',', '') AS ports FROM missing) AS lists
WHERE if_id = (SELECT if_id FROM own) AND hosts IS NOT NULL;
SELECT to_jsonb(true)
