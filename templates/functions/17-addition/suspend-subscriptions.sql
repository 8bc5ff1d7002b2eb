-- Disables every subscription of this node, except the one through which the tables will be copied. `order` is the
-- output of plan-table-copy.jq.
-- Writes: spock.sub_disable
SELECT spock.sub_disable(sub_name, immediate => true) FROM spock.subscription
WHERE sub_enabled AND sub_name <> :'order'::jsonb->>'subscription'
