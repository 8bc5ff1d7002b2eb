-- Writes the row changes of a repair plan to the nodes, or undoes an earlier repair. Every repair passes through this
-- file, so approval is enforced here. A node's transaction is rolled back if find-unapproved.sql finds an unapproved
-- change in it. An undo needs no approval, because the operator has typed --undo with the name of the repair.
--
-- Each node gets all of its changes in one transaction, or none. This session sends the COMMIT, so terminating the
-- session prevents any further commit. If a node rejects a table's proposed changes twice, the operator must decide on
-- that table.
-- Returns an array with {node, table, inserts, updates, deletes} for a success, and {node, error, is_rejection}
-- otherwise.
-- Writes: INSERT, UPDATE and DELETE on the nodes: see write-rows.sql
-- Writes the planned row changes to the node `target`. Fails on a broken foreign key or an unapproved change.
CREATE FUNCTION pg_temp.apply_plan(target text, repair text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE wanted text;
BEGIN
  PERFORM pg_temp.perform(target, format('pg_temp.begin_repair(%L)', read_at)) FROM plan_comparison.state;
  FOR wanted IN SELECT DISTINCT name FROM plan_comparison.changes WHERE node = target ORDER BY 1 LOOP
    PERFORM pg_temp.stage(target, format('SELECT * FROM plan_comparison.changes WHERE (node, name) = (%L, %L)',
      target, wanted));
    PERFORM pg_temp.perform(target, format('pg_temp.write_rows(%L, %L)', repair, wanted));
  END LOOP;
  -- Check foreign keys, except on a newly copied node that is still closed to clients. Such a node must match its
  -- source node, even if the source node violates a foreign key.
  FOR wanted IN
    SELECT DISTINCT name FROM plan_comparison.changes
    WHERE node = target AND node NOT IN (SELECT node FROM pg_temp.list_closed_copies()) ORDER BY 1
  LOOP
    PERFORM pg_temp.perform(target, format('pg_temp.check_references(%L)', wanted));
  END LOOP;
  -- Changes to a newly copied node need no approval while that node is closed to clients. Check approval
  -- last, because the node may have been opened to clients during this transaction.
  wanted := NULL;
  IF target IN (SELECT node FROM pg_temp.find_unapproved()) THEN
    RAISE 'the changes are not approved, and the node is not a new copy that is closed to clients';
  END IF;
  INSERT INTO plan_comparison.inserts
  SELECT node, name, key, (SELECT id FROM pg_temp.query(target, 'SELECT pg_current_xact_id()::xid') AS (id bigint))
  FROM plan_comparison.changes WHERE node = target AND old_row IS NULL;
EXCEPTION WHEN OTHERS THEN
  IF wanted IS NULL OR SQLSTATE ~ '^(08|40|5)' THEN RAISE; END IF; -- not caused by this table's rows
  RAISE USING MESSAGE = SQLERRM, TABLE = wanted;
END $$;

-- Writes a repair's row changes to one node, and leaves the transaction open. If an application holds a needed
-- lock, the transaction is rolled back to release the repair's own locks, and then tried again.
CREATE FUNCTION pg_temp.write_with_lock_retries(target text, repair text, is_undoing boolean) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE deadline timestamptz := clock_timestamp() + patience * interval '1 s' FROM request;
BEGIN
  LOOP
    PERFORM pg_temp.execute(target, 'BEGIN');
    BEGIN
      IF is_undoing THEN PERFORM pg_temp.perform(target, format('pg_temp.undo_repair(%L)', repair));
      ELSE PERFORM pg_temp.apply_plan(target, repair);
      END IF;
      RETURN;
    EXCEPTION WHEN lock_not_available THEN
      PERFORM pg_temp.execute(target, 'ROLLBACK');
      IF clock_timestamp() > deadline THEN
        RAISE 'another transaction keeps a lock on a row or table that the repair has to change%',
          coalesce(pg_temp.describe_blockers(target), '');
      END IF;
      PERFORM pg_temp.perform(target, 'pg_replication_origin_session_reset()');
      PERFORM pg_sleep(random() / 4);
    END;
  END LOOP;
END $$;

-- Repairs one node, or undoes a repair there, and commits. Returns the counts of changed rows, or the error.
CREATE FUNCTION pg_temp.change_node(target text, repair text, is_undoing boolean) RETURNS SETOF jsonb
LANGUAGE plpgsql AS $$
DECLARE rejected text; is_rejection boolean;
BEGIN
  BEGIN
    PERFORM pg_temp.write_with_lock_retries(target, repair, is_undoing);
    PERFORM pg_temp.perform(target, 'pg_temp.close_sandbox()');
    RETURN QUERY SELECT jsonb_build_object('node', target) || to_jsonb(counts) FROM pg_temp.query(target, $sql$
      SELECT table_name, count(*) - count(old_row), count(old_row || new_row), count(*) - count(new_row)
      FROM plan_recovery.changes WHERE xid = pg_current_xact_id() GROUP BY 1 ORDER BY 1 $sql$)
      AS counts ("table" text, inserts bigint, updates bigint, deletes bigint);
  EXCEPTION WHEN OTHERS THEN
    PERFORM pg_temp.execute(target, 'ROLLBACK');
    GET STACKED DIAGNOSTICS rejected = TABLE_NAME;
    IF rejected <> '' THEN
      UPDATE plan_comparison.scans SET rejections = rejections + 1, rejection = format('%s, on %s', SQLERRM, target)
      WHERE name = rejected RETURNING rejections <= 2 INTO is_rejection;
    END IF;
    RETURN NEXT jsonb_build_object('node', target, 'error', SQLERRM, 'is_rejection', is_rejection);
    RETURN;
  END;
  PERFORM pg_temp.execute(target, 'COMMIT');
  -- Drop the replication origin that kept the repair from replicating, because a node can track only a limited
  -- number of origins.
  PERFORM pg_temp.perform(target, 'pg_replication_origin_session_reset()');
  PERFORM pg_temp.perform(target, $sql$ pg_replication_origin_drop('plan_recovery') $sql$);
END $$;

-- Applies a repair to every node that has planned changes, or undoes it on the nodes in `nodes_to_undo`.
CREATE FUNCTION pg_temp.change_nodes(repair text, nodes_to_undo jsonb) RETURNS SETOF jsonb LANGUAGE plpgsql AS $$
BEGIN
  IF nodes_to_undo <> 'null' THEN
    RETURN QUERY SELECT pg_temp.change_node(node, repair, true)
    FROM jsonb_array_elements_text(nodes_to_undo) AS node;
  ELSE
    RETURN QUERY SELECT pg_temp.change_node(node, repair, false)
    FROM (SELECT DISTINCT node FROM plan_comparison.changes ORDER BY 1) AS targets;
    DELETE FROM plan_comparison.changes;
  END IF;
END $$;

SELECT to_jsonb(ARRAY(SELECT pg_temp.change_nodes(:'repair', :'nodes_to_undo')))
