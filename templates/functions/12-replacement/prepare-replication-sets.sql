-- After a restore, the Control Plane reads the replication sets, drops Spock, and adds each table again. That fails halfway
-- for a partitioned table, whose partitions it adds twice, and for a row filter, which it reads as a parse tree. This
-- edits Spock's catalog just before it is read and dropped, so that every table that holds rows returns to its sets.
DO $$ BEGIN
  IF to_regclass('spock.replication_set_table') IS NULL THEN RETURN; END IF;
  SET LOCAL spock.enable_ddl_replication = off;
  SET LOCAL session_replication_role = replica;
  DELETE FROM spock.replication_set_table USING pg_class WHERE pg_class.oid = set_reloid AND relkind = 'p';
  IF EXISTS (SELECT FROM spock.replication_set_table WHERE set_row_filter IS NOT NULL) THEN
    ALTER TABLE spock.replication_set_table RENAME set_row_filter TO parse_tree;
    ALTER TABLE spock.replication_set_table ADD set_row_filter text;
    UPDATE spock.replication_set_table SET set_row_filter = pg_get_expr(parse_tree, set_reloid);
  END IF;
END $$;
