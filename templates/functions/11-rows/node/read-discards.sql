-- Defines functions that read Spock's log of the transactions that this node has discarded, for example because a row
-- to be updated was missing.
-- Writes: temporary tables
CREATE TEMP VIEW discards AS
SELECT remote_origin AS origin, remote_commit_ts AS at, retry_errored_at AS discarded_at,
  to_regclass(quote_ident(table_schema) || '.' || quote_ident(table_name))::text AS name,
  operation NOT IN ('INSERT', 'UPDATE', 'DELETE') OR coalesce(table_name, '') = '' AS is_unreadable,
  remote_old_tup, remote_new_tup
FROM spock.exception_log;

-- Returns when Spock first discarded a transaction needlessly, which happens if a connection breaks midway.
-- Such a transaction is recognized in spock.exception_log: none of its entries has an error of its own.
CREATE FUNCTION pg_temp.find_first_needless_discard(since timestamptz) RETURNS timestamptz LANGUAGE sql AS $$
  SELECT min(retry_errored_at) FROM spock.exception_log GROUP BY remote_origin, remote_commit_ts
  HAVING min(retry_errored_at) > since
    AND every(error_message ~ '^transdiscard: [a-z]+ discarded due to exception (at command|[(]root cause)')
  ORDER BY 1 LIMIT 1 $$;

-- Returns the key columns of a row from Spock's exception log, or null if one of them is missing.
CREATE FUNCTION pg_temp.extract_key(t tables, tuple jsonb) RETURNS jsonb LANGUAGE sql
RETURN (SELECT jsonb_object_agg(attname, value) FROM jsonb_to_recordset(tuple) AS (attname text, value jsonb)
  WHERE attname = ANY (t.key_names) HAVING count(value) = cardinality(t.key_names));

-- Lists the keys in a table that discarded transactions have written (copies = 1) or deleted (copies = 0).
CREATE FUNCTION pg_temp.list_discarded_keys(wanted text, since timestamptz) RETURNS SETOF version
LANGUAGE plpgsql AS $$ DECLARE t tables := pg_temp.get_table(wanted);
BEGIN
  DELETE FROM staged;
  INSERT INTO staged (new_row, copies, origin, at)
  SELECT DISTINCT key, copies, origin, at
  FROM discards, pg_temp.extract_key(t, remote_new_tup) AS new_key,
    pg_temp.extract_key(t, remote_old_tup) AS old_key,
    LATERAL (VALUES (new_key, 1), (nullif(old_key, new_key), 0)) AS keys (key, copies)
  WHERE name = wanted AND greatest(at, discarded_at) >= since AND key IS NOT NULL;
  RETURN QUERY SELECT * FROM pg_temp.read_as_owner(NULL::version, t, format(
    'SELECT %s::text, NULL::bigint, NULL::bigint, s.origin, s.at, true, s.copies, NULL::tid, NULL::jsonb
    FROM pg_temp.staged AS s, jsonb_to_record(s.new_row) AS t (%s)', t.key_text, t.key_definition));
END $$;
