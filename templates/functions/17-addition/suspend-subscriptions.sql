-- Disables every subscription of this node, except the one through which the tables will be copied. The parameter
-- `order` names that subscription: see plan-table-copy.jq.
-- Writes: spock.sub_disable
SELECT spock.sub_disable(sub_name, immediate => true) FROM spock.subscription
WHERE sub_enabled AND sub_name <> :'order'::jsonb->>'subscription'
