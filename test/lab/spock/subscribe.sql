-- Subscribes this node to the owner's replication set, which every provider must have by now.

SELECT spock.sub_add_repset(sub_name, 'shared_contacts') FROM spock.subscription
WHERE 'shared_contacts' <> ALL (sub_replication_sets);
