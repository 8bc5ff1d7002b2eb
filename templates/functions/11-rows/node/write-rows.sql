-- Defines the functions that apply a repair on a node. They take one table's changes from the temporary table `staged`.
-- Each change has a key, the old row as it was read, and the new row. The old row is null for an insert, and the new
-- row is null for a delete. A row that has been written since it was read is left alone, whatever its value.
-- Writes: INSERT, UPDATE and DELETE in the application's tables, and CREATE SCHEMA plan_recovery for the record of them

-- Gives the repair's transaction a replication origin, so that Spock does not replicate the repair. Also backdates
-- the commit to the argument `at`, so that every later change wins a conflict against the repair.
CREATE FUNCTION pg_temp.begin_repair(at timestamptz) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_replication_origin_create('plan_recovery') WHERE pg_replication_origin_oid('plan_recovery') IS NULL;
  PERFORM pg_replication_origin_session_setup('plan_recovery');
  PERFORM pg_replication_origin_xact_setup('0/0', at);
  CREATE SCHEMA IF NOT EXISTS plan_recovery;
  CREATE TABLE IF NOT EXISTS plan_recovery.changes (repair text, xid xid8, at timestamptz, table_name text,
    key text[], old_row jsonb, new_row jsonb, is_undone boolean);
  REVOKE ALL ON SCHEMA plan_recovery FROM PUBLIC;
  -- Keep lock_timeout below deadlock_timeout, so that a deadlock aborts the repair, not the application.
  PERFORM set_config('lock_timeout', greatest(setting::int / 10, 1)::text, true)
  FROM pg_settings WHERE name = 'deadlock_timeout';
END $$;

-- Runs an INSERT, UPDATE or DELETE as the table's owner. The statement must return each key with its old and new
-- row, which are logged in plan_recovery.changes for --undo.
CREATE FUNCTION pg_temp.write_as_owner(repair text, t tables, statement text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO plan_recovery.changes SELECT repair, pg_current_xact_id(), now(), t.name, written.*, false
  FROM pg_temp.run_as_owner(t.id, 'key text[], old_row jsonb, new_row jsonb', statement)
    AS written (key text[], old_row jsonb, new_row jsonb);
END $$;

-- Builds two SQL lists for an INSERT or UPDATE: the names of the columns in the JSON row `sample`, and the
-- expressions that take their new values from s.new_row.
CREATE FUNCTION pg_temp.list_columns(t tables, sample jsonb, OUT names text, OUT new_values text) LANGUAGE sql AS $$
  SELECT string_agg(quote_ident(name), ', '), string_agg(format('(s.new_row ->> %L)::%s', name, type), ', ')
  FROM columns WHERE id = t.id AND is_writable AND sample ? name $$;

-- Builds the SQL condition that a row has not changed since it was read: it has the same values and the same xmin.
-- An undo does not know the xmin, so it checks only the values.
CREATE FUNCTION pg_temp.build_unchanged_row_condition(t tables) RETURNS text LANGUAGE sql
RETURN format('%s AND %s @> s.old_row AND (s.old_xid IS NULL OR t.xmin::text::bigint = s.old_xid)',
  pg_temp.build_key_match(t), t.whole_json);

-- Applies a table's planned deletes. A row that has changed since it was read is kept.
CREATE FUNCTION pg_temp.delete_rows(repair text, t tables) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.write_as_owner(repair, t, format(CASE WHEN t.has_key THEN $sql$
      DELETE FROM ONLY %1$s AS t USING pg_temp.staged AS s WHERE s.new_row IS NULL AND %2$s
      RETURNING s.key, %3$s, NULL::jsonb $sql$
    ELSE $sql$
      DELETE FROM ONLY %1$s AS t WHERE ctid = ANY (ARRAY(SELECT tid FROM (
        SELECT t.ctid AS tid, s.copies, row_number() OVER (PARTITION BY s.key ORDER BY age(t.xmin)) AS number
        FROM ONLY %1$s AS t, pg_temp.staged AS s WHERE s.new_row IS NULL AND %2$s
      ) AS rows WHERE number <= copies)) RETURNING %4$s, %3$s, NULL::jsonb $sql$ END,
    t.name, pg_temp.build_unchanged_row_condition(t), t.whole_json, t.key_text))
  WHERE EXISTS (SELECT FROM staged WHERE new_row IS NULL) $$;

-- Applies a table's planned updates. A plain UPDATE cannot swap the values of a unique column, or set an
-- identity column. If it fails for such a reason, the rows are deleted and inserted again. The table is
-- locked meanwhile, so that other writers never find the rows missing. ORDER BY makes all deletes finish
-- before the first insert.
CREATE FUNCTION pg_temp.update_rows(repair text, t tables) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  sample jsonb := new_row FROM staged WHERE old_row IS NOT NULL AND new_row IS NOT NULL LIMIT 1;
  changed record := pg_temp.list_columns(t, sample - t.key_names);
  whole record := pg_temp.list_columns(t, (SELECT jsonb_object_agg(name, true) FROM columns WHERE id = t.id));
  condition text := 's.new_row IS NOT NULL AND ' || pg_temp.build_unchanged_row_condition(t);
BEGIN
  IF sample IS NULL THEN RETURN; END IF;
  PERFORM pg_temp.write_as_owner(repair, t, format(
    'UPDATE ONLY %s AS t SET (%s) = ROW(%s) FROM pg_temp.staged AS s WHERE %s RETURNING s.key, s.old_row, %s',
    t.name, changed.names, changed.new_values, condition, t.row_json));
EXCEPTION WHEN unique_violation OR exclusion_violation OR generated_always THEN
  EXECUTE format('LOCK ONLY %s IN EXCLUSIVE MODE', t.name);
  PERFORM pg_temp.write_as_owner(repair, t, format($sql$
    WITH deleted AS (DELETE FROM ONLY %1$s AS t USING pg_temp.staged AS s WHERE %2$s
        RETURNING s.key, s.old_row, s.new_row AS wanted, %3$s || s.new_row AS new_row),
      inserted AS (INSERT INTO %1$s (%4$s) OVERRIDING SYSTEM VALUE
        SELECT %5$s FROM (SELECT * FROM deleted ORDER BY key) AS s)
    SELECT key, old_row, wanted FROM deleted $sql$,
    t.name, condition, t.whole_json, whole.names, whole.new_values));
END $$;

-- Applies a table's planned inserts. A row is skipped if its key already exists.
CREATE FUNCTION pg_temp.insert_rows(repair text, t tables) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.write_as_owner(repair, t, format($sql$
      INSERT INTO %1$s AS t (%2$s) OVERRIDING SYSTEM VALUE
      SELECT %3$s FROM pg_temp.staged AS s, generate_series(1, s.copies)
      WHERE s.old_row IS NULL AND NOT EXISTS (SELECT FROM ONLY %1$s AS t WHERE %4$s)
      RETURNING %5$s, NULL::jsonb, %6$s $sql$,
    t.name, names, new_values, CASE WHEN t.has_key THEN pg_temp.build_key_match(t) ELSE 'false' END,
    t.key_text, t.row_json))
  FROM (SELECT new_row FROM staged WHERE old_row IS NULL LIMIT 1) AS sample, pg_temp.list_columns(t, new_row) $$;

-- Fails if Postgres's shared lock table is nearly full. If the repair filled it, applications' statements would
-- fail.
CREATE FUNCTION pg_temp.require_free_locks() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  IF count(*) > 0.9 * current_setting('max_locks_per_transaction')::int * current_setting('max_connections')::int
  FROM pg_locks WHERE NOT fastpath THEN
    RAISE out_of_memory USING MESSAGE = 'changing this many tables at once needs a higher max_locks_per_transaction';
  END IF;
END $$;

-- Applies the planned changes to one table. All triggers are disabled, even replica triggers. Their writes to other
-- tables are already in the repair plan, and must not be made twice. Deletes come first, because they may free a
-- unique value.
CREATE FUNCTION pg_temp.write_rows(repair text, name text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE t tables := pg_temp.get_table(name); disable text; enable text;
BEGIN
  PERFORM pg_temp.require_free_locks();
  SELECT string_agg(format('DISABLE TRIGGER %I', tgname), ', '),
    string_agg(format('ENABLE %s TRIGGER %I', CASE tgenabled WHEN 'A' THEN 'ALWAYS' ELSE 'REPLICA' END, tgname), ', ')
  INTO disable, enable FROM pg_trigger WHERE tgrelid = t.id AND tgenabled IN ('A', 'R') AND NOT tgisinternal;
  IF disable IS NOT NULL THEN EXECUTE format('ALTER TABLE ONLY %s %s', t.name, disable); END IF;
  ANALYZE staged (key, copies);
  PERFORM pg_temp.delete_rows(repair, t);
  PERFORM pg_temp.update_rows(repair, t);
  PERFORM pg_temp.insert_rows(repair, t);
  IF enable IS NOT NULL THEN EXECUTE format('ALTER TABLE ONLY %s %s', t.name, enable); END IF;
END $$;

-- Undoes a repair's transactions, the last one first. The undo is logged in plan_recovery.changes like a repair.
CREATE FUNCTION pg_temp.undo_repair(undone text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE part record; missing text;
BEGIN
  PERFORM pg_temp.begin_repair('2000-01-02'); -- an old commit time, so that any replicated change wins a conflict
  FOR part IN
    SELECT DISTINCT xid, table_name FROM plan_recovery.changes WHERE repair = undone AND NOT is_undone
    ORDER BY xid DESC
  LOOP
    DELETE FROM staged;
    INSERT INTO staged (key, old_row, new_row, copies)
    SELECT key, new_row, old_row, count(*) FROM plan_recovery.changes
    WHERE (repair, xid, table_name) = (undone, part.xid, part.table_name) GROUP BY 1, 2, 3;
    SELECT name INTO missing FROM staged, jsonb_object_keys(coalesce(new_row, old_row)) AS name
    EXCEPT SELECT columns.name FROM columns JOIN pg_temp.get_table(part.table_name) USING (id);
    IF FOUND THEN RAISE 'the table % no longer has the column %', part.table_name, missing; END IF;
    PERFORM pg_temp.write_rows('undo ' || undone, part.table_name);
  END LOOP;
  UPDATE plan_recovery.changes SET is_undone = true WHERE repair = undone;
END $$;

-- Restore the configured synchronous_commit, so that repaired rows are as durable as the application's own writes.
SET synchronous_commit TO DEFAULT;
