-- Hides generated columns from Spock while a node is copied, because Spock 5 cannot copy them. The new node
-- computes their values itself. The parameter `sources` lists the nodes being copied from. There, each
-- affected table gets a temporary column list without its generated columns. On all other nodes, such lists
-- are removed. A temporary list names its first column twice, to distinguish it from a user's list. Returns
-- false on a replica.
-- Writes: UPDATE spock.replication_set_table
SELECT set_config('plan.sources', :'sources', false);
DO $$ BEGIN
  IF pg_is_in_recovery() THEN RETURN; END IF;
  UPDATE spock.replication_set_table SET set_att_list = NULL WHERE set_att_list[1] = set_att_list[2];
  UPDATE spock.replication_set_table SET set_att_list = names[1] || names
  FROM (SELECT attrelid, array_agg(attname::text ORDER BY attnum) FILTER (WHERE attgenerated = '') AS names
    FROM pg_attribute WHERE attnum > 0 AND NOT attisdropped GROUP BY 1 HAVING bool_or(attgenerated <> '')) AS tables
  WHERE set_reloid = attrelid AND set_att_list IS NULL AND names IS NOT NULL AND current_setting('plan.sources')::jsonb ? (
    SELECT node_name::text FROM spock.local_node JOIN spock.node USING (node_id));
END $$;
SELECT to_jsonb(NOT pg_is_in_recovery())
