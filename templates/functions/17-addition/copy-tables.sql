-- Adds the missing replication sets to a rebuilt node's subscription to its source node, and has Spock copy their
-- tables, which are still empty on this node. `order` is the output of plan-table-copy.jq.
-- Writes: spock.sub_add_repset and spock.sub_resync_table
SELECT ARRAY(SELECT spock.sub_add_repset(subscription, each) FROM unnest(sets) AS each),
  ARRAY(SELECT spock.sub_resync_table(subscription, each, truncate => false) FROM unnest(tables) AS each)
FROM jsonb_to_record(:'order') AS (subscription name, sets name[], tables regclass[])
