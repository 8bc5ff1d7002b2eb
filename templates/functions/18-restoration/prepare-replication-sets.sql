-- Edits Spock's catalog after a restore, so that the Control Plane can rebuild the replication sets. The
-- Control Plane reads the sets, recreates Spock, and adds each table again. That would fail in two cases:
-- - A partition has already been added with its parent table. So partitions are removed from the sets here.
--   The parent tables stay, because Spock copies partitions through their parent.
-- - The Control Plane reads a row filter as a parse tree, not as SQL. So filters are turned into text here.
-- Writes: Spock's catalog of replication sets
DO $$ BEGIN
  SET LOCAL search_path = spock;
  IF to_regclass('replication_set_table') IS NULL THEN RETURN; END IF;
  SET LOCAL spock.enable_ddl_replication = off;
  SET LOCAL session_replication_role = replica;
  DELETE FROM replication_set_table WHERE (set_id, set_reloid) IN (
    SELECT set_id, relid FROM replication_set_table, pg_partition_tree(set_reloid) WHERE level > 0);
  IF EXISTS (SELECT FROM replication_set_table WHERE set_row_filter IS NOT NULL) THEN
    ALTER TABLE replication_set_table RENAME set_row_filter TO tree;
    ALTER TABLE replication_set_table ADD set_row_filter text;
    UPDATE replication_set_table SET set_row_filter = pg_get_expr(tree, set_reloid);
  END IF;
END $$;
