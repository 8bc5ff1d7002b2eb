-- Stops every subscription of this node but the one that an order of plan-table-copy.jq copies through.
-- Writes: spock.sub_disable
SELECT spock.sub_disable(sub_name, immediate => true) FROM spock.subscription
WHERE sub_enabled AND sub_name <> :'order'::jsonb->>'subscription'
