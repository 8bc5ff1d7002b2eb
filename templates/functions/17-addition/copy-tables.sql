-- Makes Spock copy the tables that are still empty on a rebuilt node. First adds the missing replication
-- sets of those tables to the node's subscription. The parameter `order` is JSON from plan-table-copy.jq,
-- which names the subscription, the sets and the tables.
-- Writes: spock.sub_add_repset and spock.sub_resync_table
SELECT ARRAY(SELECT spock.sub_add_repset(subscription, each) FROM unnest(sets) AS each),
  ARRAY(SELECT spock.sub_resync_table(subscription, each, truncate => false) FROM unnest(tables) AS each)
FROM jsonb_to_record(:'order') AS (subscription name, sets name[], tables regclass[])
