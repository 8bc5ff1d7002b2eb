-- Spock's catalogs and the functions that change them, for a Postgres without Spock. Nothing is replicated.
CREATE SCHEMA spock;
SET search_path = spock;
CREATE TABLE node (node_id oid PRIMARY KEY, node_name name, location text);
CREATE TABLE node_interface (if_id oid, if_dsn text);
CREATE TABLE local_node (node_id oid, node_local_interface oid GENERATED ALWAYS AS (node_id) STORED);
CREATE TABLE subscription (sub_id oid, sub_name name, sub_origin oid, sub_target oid, sub_enabled boolean,
  sub_slot_name name, sub_replication_sets text[], sub_origin_if oid GENERATED ALWAYS AS (sub_origin) STORED,
  sub_forward_origins text[], sub_apply_delay interval DEFAULT '0', sub_force_text_transfer boolean DEFAULT false);
CREATE TABLE local_sync_status (sync_kind "char", sync_subid oid, sync_nspname name, sync_relname name, sync_status "char");
CREATE TABLE progress (node_id oid, remote_node_id oid, remote_commit_ts timestamptz, remote_lsn pg_lsn);
CREATE TABLE replication_set (set_id serial, set_name name UNIQUE, replicate_insert boolean, replicate_update boolean,
  replicate_delete boolean, replicate_truncate boolean);
CREATE TABLE replication_set_table (set_id oid, set_reloid regclass, set_att_list text[], set_row_filter pg_node_tree,
  PRIMARY KEY (set_id, set_reloid));
CREATE TABLE exception_log (remote_origin oid, remote_commit_ts timestamptz, table_schema text, table_name text,
  operation text, retry_errored_at timestamptz DEFAULT clock_timestamp(), remote_old_tup jsonb, remote_new_tup jsonb,
  error_message text DEFAULT 'logical replication did not find row to be updated');
CREATE TABLE queue (message_type "char", message json, queued_at timestamptz DEFAULT now());
CREATE TABLE replication_set_seq (set_id oid, set_seqoid regclass, PRIMARY KEY (set_id, set_seqoid));
CREATE TABLE pii (pii_schema text, pii_table text, pii_column text);

CREATE FUNCTION spock_gen_slot_name(database name, provider name, subscription name) RETURNS name
RETURN format('spk_%s_%s_%s', database, provider, left(subscription, 16));

CREATE FUNCTION repset_create(name, boolean = true, boolean = true, boolean = true, boolean = true) RETURNS void
BEGIN ATOMIC INSERT INTO replication_set VALUES (DEFAULT, $1, $2, $3, $4, $5); END;

-- A constraint is the only way to parse an expression into a pg_node_tree.
CREATE FUNCTION repset_add_table(name, regclass, columns text[] = NULL, row_filter text = NULL,
  include_partitions boolean = true) RETURNS void LANGUAGE plpgsql AS $$ BEGIN
  EXECUTE format('ALTER TABLE %s ADD CONSTRAINT filter CHECK (%s) NOT VALID', $2, coalesce(row_filter, 'true'));
  INSERT INTO spock.replication_set_table SELECT (SELECT set_id FROM spock.replication_set WHERE set_name = $1), $2, columns,
    (SELECT conbin FROM pg_constraint WHERE conrelid = $2 AND conname = 'filter' AND row_filter IS NOT NULL);
  EXECUTE format('ALTER TABLE %s DROP CONSTRAINT filter', $2);
END $$;

CREATE FUNCTION repset_remove_table(name, regclass, boolean = true) RETURNS void
BEGIN ATOMIC
  DELETE FROM replication_set_table t USING replication_set s WHERE s.set_id = t.set_id AND set_name = $1 AND set_reloid = $2;
END;

CREATE FUNCTION repset_add_seq(name, regclass, boolean = false) RETURNS void
BEGIN ATOMIC INSERT INTO replication_set_seq SELECT set_id, $2 FROM replication_set WHERE set_name = $1; END;

CREATE FUNCTION sub_add_repset(name, name) RETURNS int
BEGIN ATOMIC UPDATE subscription SET sub_replication_sets = sub_replication_sets || $2::text WHERE sub_name = $1 RETURNING 1; END;

CREATE FUNCTION sub_disable(name, immediate boolean = false) RETURNS void
BEGIN ATOMIC UPDATE subscription SET sub_enabled = false WHERE sub_name = $1; END;

CREATE FUNCTION sub_enable(name) RETURNS void
BEGIN ATOMIC UPDATE subscription SET sub_enabled = true WHERE sub_name = $1; END;

CREATE FUNCTION sub_resync_table(name, regclass, truncate boolean) RETURNS int
BEGIN ATOMIC
  INSERT INTO local_sync_status SELECT 'd', sub_id, relnamespace::regnamespace::text, relname, 'r' FROM subscription, pg_class
  WHERE sub_name = $1 AND pg_class.oid = $2 RETURNING 1;
END;

CREATE FUNCTION sub_show_status() RETURNS TABLE (subscription_name text, status text)
BEGIN ATOMIC
  SELECT sub_name, CASE sync_status WHEN 'd' THEN 'down' ELSE 'replicating' END
  FROM subscription JOIN local_sync_status ON sync_subid = sub_id AND sync_relname IS NULL;
END;

CREATE FUNCTION repair_mode(boolean) RETURNS pg_lsn RETURN pg_current_wal_lsn();

-- Nothing delivers an event that another node has asked for, so that one has always arrived.
CREATE FUNCTION sync_event() RETURNS pg_lsn
RETURN CASE current_setting('application_name') WHEN 'node' THEN '0/0' ELSE pg_logical_emit_message(true, 'spock', '') END;

CREATE FUNCTION get_lsn_from_commit_ts(name, timestamptz) RETURNS pg_lsn
RETURN (SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = $1);

-- There is no plugin spock_output. The search path puts this before Postgres's own function.
CREATE FUNCTION pg_create_logical_replication_slot(name, name) RETURNS name
RETURN (SELECT slot_name FROM pg_catalog.pg_create_logical_replication_slot($1, 'pgoutput'));

SELECT repset_create('default'), repset_create('default_insert_only', true, false, false), repset_create('ddl_sql');
