-- Makes Spock copy the tables that are still empty on a rebuilt node. The node's subscription lacks their replication
-- sets, so those sets are added first. The parameter `order` names the subscription, the sets and the tables: see
-- plan-table-copy.jq.
-- Writes: spock.sub_add_repset and spock.sub_resync_table
SELECT ARRAY(SELECT spock.sub_add_repset(subscription, each) FROM unnest(sets) AS each),
  ARRAY(SELECT spock.sub_resync_table(subscription, each, truncate => false) FROM unnest(tables) AS each)
FROM jsonb_to_record(:'order') AS (subscription name, sets name[], tables regclass[])
