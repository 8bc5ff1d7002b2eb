-- The Control Plane puts the database's name into a slot's as it is, while Spock shortens it and replaces characters. So
-- it leaves the slot of a node that it removes, and one that it has created in vain for a node that it adds. This
-- drops both kinds for these nodes. A replica returns false.
-- Writes: pg_drop_replication_slot
SELECT pg_drop_replication_slot(slot_name)
FROM spock.local_node JOIN spock.node AS own USING (node_id), jsonb_array_elements_text(:'peers') AS peer,
  format('sub_%s_%s', own.node_name, peer) AS subscription,
  spock.spock_gen_slot_name(current_database(), own.node_name, subscription::name) AS proper, pg_replication_slots
WHERE NOT active AND NOT pg_is_in_recovery() AND CASE
  WHEN slot_name = proper THEN peer NOT IN (SELECT node_name FROM spock.subscription JOIN spock.node ON node_id = sub_origin)
  ELSE slot_name = format('spk_%s_%s_%s', current_database(), own.node_name, subscription) END;
SELECT to_jsonb(NOT pg_is_in_recovery())
