-- Takes the losses that rows.sh describes, and defines what they explain. The transactions that Spock has discarded,
-- for example because they updated a missing row, count as lost too.
-- Writes: temporary tables
CREATE TEMP TABLE losses AS
SELECT node, origin IS NULL AS is_copy, node_id AS origin_id, to_timestamp(after) AS after,
  to_timestamp(coalesce(before, max(reached) OVER (PARTITION BY origin))) AS before
FROM jsonb_to_recordset(:'losses') AS (node text, origin text, after float8, before float8, reached float8)
LEFT JOIN spock.node ON node_name = origin;
DELETE FROM losses WHERE after >= before;

CREATE TEMP TABLE discarded (node text, origin_id oid, at timestamptz, deleted_from text);
CREATE INDEX ON discarded (node, at);
CREATE FUNCTION pg_temp.load_discarded() RETURNS void LANGUAGE sql AS $$
  TRUNCATE discarded;
  INSERT INTO discarded SELECT node, line.* FROM pg_temp.ask($sql$
    SELECT DISTINCT remote_origin, remote_commit_ts, CASE operation WHEN 'DELETE'
      THEN to_regclass(quote_ident(table_schema) || '.' || quote_ident(table_name))::text END AS deleted_from
    FROM spock.exception_log $sql$),
    jsonb_to_record(answer) AS line (remote_origin oid, remote_commit_ts timestamptz, deleted_from text) $$;

CREATE FUNCTION pg_temp.is_copy(node text) RETURNS boolean LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM losses WHERE node = $1 AND is_copy) $$;

CREATE FUNCTION pg_temp.has_missed(node text, origin_id oid, at timestamptz) RETURNS boolean LANGUAGE sql AS $$
  SELECT EXISTS (SELECT FROM losses WHERE node = $1 AND (is_copy OR origin_id = $2 AND $3 > after AND $3 <= before))
    OR EXISTS (SELECT FROM discarded WHERE node = $1 AND origin_id = $2 AND at = $3) $$;

-- Only a new copy has no rows of its own to lose. That a node has missed commits does not name the rows that they deleted.
CREATE FUNCTION pg_temp.may_have_missed_delete(node text, name text, at timestamptz, is_own boolean) RETURNS boolean
LANGUAGE sql AS $$ SELECT pg_temp.is_copy($1) AND NOT $4 $$;
