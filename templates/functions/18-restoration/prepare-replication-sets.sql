-- Works around two failures of the Control Plane. After a restore, it reads the replication sets, recreates Spock, and
-- adds each table to its sets again. It fails on a partition, which has already been added with its parent table. It
-- also fails on a row filter, which it reads as a parse tree instead of as SQL.
-- So this script edits Spock's catalog just beforehand: it removes the partitions, and converts the row filters to
-- text. The parent tables stay, because Spock copies partitions through their parent.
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
