-- Repairs the explained differences and compares again, because Spock may have discarded more in the meantime.
--
-- A row gets its original commit time, so that a later change still wins against it. It also gets an origin, so that Spock
-- does not replicate it. Triggers stay off, as they do for Spock. A row that has changed since it was read is left alone.
-- Writes: INSERT, UPDATE and DELETE on the nodes that have missed them, and the old rows to plan_recovery.replaced_rows
CREATE FUNCTION pg_temp.write_update(d differences, t tables) RETURNS text LANGUAGE sql AS $$
  -- A column that is GENERATED ALWAYS AS IDENTITY cannot be set.
  -- The union gives the literals their names and types.
  SELECT format('UPDATE ONLY %1$s SET (%2$s) = (SELECT %2$s FROM (
      SELECT %3$s FROM ONLY %1$s WHERE false UNION ALL SELECT %4$s) AS latest) WHERE %5$s',
    t.name, string_agg(quote_ident(attname), ', '), array_to_string(t.others, ', '), d.others, d.address)
  FROM pg_attribute
  WHERE attrelid = t.name::regclass AND quote_ident(attname) = ANY (t.others) AND attidentity <> 'a' $$;

CREATE FUNCTION pg_temp.write_statement(d differences, t tables) RETURNS text LANGUAGE sql AS $$
  SELECT CASE WHEN d.action <> 'insert' THEN format(
      'INSERT INTO plan_recovery.replaced_rows SELECT now(), %L, to_jsonb(t.*) FROM ONLY %1$s AS t WHERE %s; ',
      t.name, d.address) ELSE '' END
    || CASE d.action
      WHEN 'insert' THEN format('INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES (%s)',
        t.name, array_to_string(t.keys || t.others, ', '), concat_ws(', ', d.key, nullif(d.others, '')))
      WHEN 'update' THEN pg_temp.write_update(d, t)
      ELSE format('DELETE FROM ONLY %s WHERE %s', t.name, d.address) END $$;

-- The rows of one commit go into one transaction again. Deletes come first, because they may free a unique value.
CREATE FUNCTION pg_temp.repair_node(target text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE batch record;
BEGIN
  PERFORM pg_temp.execute(target, $sql$
    SET spock.enable_ddl_replication = off; SET session_replication_role = replica;
    DO $do$ BEGIN
      IF pg_replication_origin_oid('plan_recovery') IS NULL THEN
        PERFORM pg_replication_origin_create('plan_recovery');
      END IF;
      PERFORM pg_replication_origin_session_setup('plan_recovery');
    END $do$ $sql$);
  IF EXISTS (SELECT FROM differences WHERE node = target AND action IN ('update', 'delete')) THEN
    PERFORM pg_temp.execute(target, 'CREATE SCHEMA IF NOT EXISTS plan_recovery;
      CREATE TABLE IF NOT EXISTS plan_recovery.replaced_rows (at timestamptz, table_name text, old_row jsonb)');
  END IF;
  FOR batch IN
    SELECT CASE WHEN action <> 'delete' THEN at END AS at, array_agg(action) AS actions,
      string_agg(pg_temp.write_statement(d, t), '; ' ORDER BY action DESC) AS statements
    FROM differences d JOIN tables t USING (name) WHERE node = target AND action IN ('insert', 'update', 'delete')
    GROUP BY 1 ORDER BY 1 NULLS FIRST
  LOOP
    BEGIN
      PERFORM pg_temp.execute(target, format('SELECT pg_replication_origin_xact_setup(%L, %L); %s',
        '0/0', coalesce(batch.at, clock_timestamp()), batch.statements));
      INSERT INTO repairs SELECT target, action, count(*) FROM unnest(batch.actions) AS action GROUP BY 2;
    EXCEPTION WHEN OTHERS THEN
      INSERT INTO repairs (node, error) VALUES (target, SQLERRM);
    END;
  END LOOP;
  PERFORM pg_temp.execute(target, $sql$ DO $do$ BEGIN
    PERFORM pg_replication_origin_session_reset();
    PERFORM pg_replication_origin_drop('plan_recovery');
  END $do$ $sql$);
END $$;

DO $$ DECLARE repaired bigint;
BEGIN
  FOR round IN 1..10 LOOP
    DELETE FROM repairs WHERE error IS NOT NULL;
    repaired := count(*) FROM repairs;
    PERFORM pg_temp.repair_node(name) FROM nodes
    WHERE name IN (SELECT node FROM differences WHERE action IN ('insert', 'update', 'delete'));
    INSERT INTO inserted SELECT name, key, node FROM differences WHERE action = 'insert';
    EXIT WHEN repaired = count(action) FROM repairs;
    PERFORM pg_temp.compare();
  END LOOP;
END $$;
