-- Drops orphaned replication slots and renames misnamed ones, for the nodes in `peers`. Returns false on a replica.
-- The Control Plane puts the database's name verbatim into slot names, but Spock truncates it and replaces some
-- characters. If the two spellings differ, removing a node leaves an orphaned slot behind. Adding a node then creates a
-- slot that its subscription cannot find.
-- Writes: pg_copy_logical_replication_slot and pg_drop_replication_slot
SELECT set_config('plan.peers', :'peers', false);
DO $$ DECLARE slot record;
BEGIN
  FOR slot IN
    SELECT spock.spock_gen_slot_name(current_database(), own.node_name, subscription::name) AS proper,
      format('spk_%s_%s_%s', current_database(), own.node_name, subscription)::name AS literal,
      peer IN (SELECT node_name FROM spock.subscription JOIN spock.node ON node_id = sub_origin) AS is_member
    FROM spock.local_node JOIN spock.node AS own USING (node_id),
      jsonb_array_elements_text(current_setting('plan.peers')::jsonb) AS peer,
      format('sub_%s_%s', own.node_name, peer) AS subscription
    WHERE NOT pg_is_in_recovery()
  LOOP
    PERFORM pg_copy_logical_replication_slot(slot_name, slot.proper) FROM pg_replication_slots
    WHERE slot_name = slot.literal AND slot.is_member
      AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = slot.proper);
    PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots
    WHERE NOT active AND CASE slot_name WHEN slot.proper THEN NOT slot.is_member ELSE slot_name = slot.literal END;
  END LOOP;
END $$;
SELECT to_jsonb(NOT pg_is_in_recovery())
