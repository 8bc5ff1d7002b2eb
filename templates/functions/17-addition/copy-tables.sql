-- Subscribes to the sets of an order of plan-table-copy.jq, and has Spock copy their tables, which are empty here.
-- Writes: spock.sub_add_repset and spock.sub_resync_table
SELECT ARRAY(SELECT spock.sub_add_repset(subscription, each) FROM unnest(sets) AS each),
  ARRAY(SELECT spock.sub_resync_table(subscription, each, truncate => false) FROM unnest(tables) AS each)
FROM jsonb_to_record(:'order') AS (subscription name, sets name[], tables regclass[])
