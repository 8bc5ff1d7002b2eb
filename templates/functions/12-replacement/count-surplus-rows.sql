-- Takes the result of find-repeated-rows.sql on a copy of this node. Returns [{name, hash, surplus}] for the rows that
-- the copy has more often than this node.
SET plan.repeated = :'repeated';
DO $$ DECLARE repeated jsonb := current_setting('plan.repeated'); member record; part jsonb; surplus jsonb := '[]';
BEGIN
  FOR member IN SELECT key AS name, value AS counts FROM jsonb_each(repeated->'tables') LOOP
    EXECUTE format('SELECT jsonb_agg(excess) FROM (
      SELECT $1 AS name, md5(ROW(t.*)::text) AS hash, ($2->>md5(ROW(t.*)::text))::int - count(*) AS surplus
      FROM ONLY %s AS t WHERE $2 ? md5(ROW(t.*)::text) AND coalesce(pg_xact_commit_timestamp(xmin) <= $3, true)
      GROUP BY 2) AS excess WHERE surplus > 0', member.name::regclass)
    INTO part USING member.name, member.counts, (repeated->>'cutoff')::timestamptz;
    surplus := surplus || coalesce(part, '[]');
  END LOOP;
  PERFORM set_config('plan.surplus', surplus::text, false);
END $$;
SELECT current_setting('plan.surplus')
