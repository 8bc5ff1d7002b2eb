-- Disables a rebuilt node's subscriptions while tables are copied to it. Only the subscription that copies
-- the tables stays enabled. It is named in the parameter `order`, a JSON object from plan-table-copy.jq.
-- Writes: spock.sub_disable
SELECT spock.sub_disable(sub_name, immediate => true) FROM spock.subscription
WHERE sub_enabled AND sub_name <> :'order'::jsonb->>'subscription'
