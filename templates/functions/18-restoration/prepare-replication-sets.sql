-- After a restore, the Control Plane reads the replication sets, drops and recreates Spock, and adds each table to its
-- sets again. That fails halfway in two cases: a partition has already been added together with its parent, and a row
-- filter is read as a parse tree instead of as SQL.
-- This script edits Spock's catalog just before the Control Plane reads and drops it: it removes the partitions, and
-- converts the row filters to text. The parent tables stay, because Spock copies partitions through their parent.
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
