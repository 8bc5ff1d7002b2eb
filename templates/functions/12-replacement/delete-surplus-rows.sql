-- Deletes the rows that count-surplus-rows.sql has found. Deletes in a table without a key do not replicate.
-- Writes: DELETE, on this node only
SET plan.surplus = :'surplus';
SET session_replication_role = replica;
DO $$ DECLARE member record;
BEGIN
  FOR member IN SELECT name, jsonb_object_agg(hash, surplus) AS counts
    FROM jsonb_to_recordset(current_setting('plan.surplus')::jsonb) AS (name regclass, hash text, surplus int)
    GROUP BY 1
  LOOP
    EXECUTE format('DELETE FROM ONLY %1$s WHERE ctid = ANY (ARRAY(SELECT ctid FROM (
      SELECT ctid, ($1->>md5(ROW(t.*)::text))::int AS surplus,
        row_number() OVER (PARTITION BY md5(ROW(t.*)::text) ORDER BY pg_xact_commit_timestamp(xmin))
      FROM ONLY %1$s AS t WHERE $1 ? md5(ROW(t.*)::text)) AS copies WHERE row_number <= surplus))', member.name)
    USING member.counts;
  END LOOP;
END $$
