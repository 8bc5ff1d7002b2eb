-- Counts the row changes that undoing a repair would make on this node. Returns [{table, inserts, updates, deletes}].
DO $$ BEGIN
  IF to_regclass('plan_recovery.changes') IS NULL THEN RETURN; END IF;
  PERFORM set_config('plan.changes', jsonb_agg(counts)::text, false) FROM (
    SELECT table_name AS table, count(*) - count(old_row) AS deletes, count(old_row || new_row) AS updates,
      count(*) - count(new_row) AS inserts
    FROM plan_recovery.changes WHERE repair = :'repair' AND NOT is_undone GROUP BY 1 ORDER BY 1) AS counts;
END $$;
SELECT coalesce(nullif(current_setting('plan.changes', true), ''), '[]')
