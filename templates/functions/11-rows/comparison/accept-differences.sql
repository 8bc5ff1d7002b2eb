-- The operator can accept that some rows differ between nodes. That decision must cover only the rows that were shown.
-- So it is saved with a fingerprint of each of those rows, and a later comparison asks again if it finds any other. A
-- fingerprint is a hash, so no key or value of a row is saved in etcd.
--
-- Defines `keep_accepted_differences` and `describe_accepted`.
-- Writes: temporary tables and functions, from the keys in plan_comparison

-- Returns a fingerprint (a hash) of each node's version of each differing row in these tables. Normal replication
-- must not change the fingerprint. So for delta-apply columns, such as balances, it covers only the amount by which
-- the nodes differ, and in a table without a key, only the number of extra copies. For a row that kept changing
-- while it was read, it covers only the key.
CREATE FUNCTION pg_temp.fingerprint_rows(names text[])
RETURNS TABLE (name text, node text, copy_of text, fingerprint bigint) LANGUAGE sql AS $$
  WITH versions AS (
      SELECT name, key, node, copy_of, hash, row_json, is_busy, copies - min(copies) OVER same_row AS surplus,
        has_deltas AND min(copies) OVER same_row > 0 AS is_balance
      FROM unexplained JOIN unnest(names) AS name USING (name) JOIN states USING (name, key)
        JOIN tables USING (name)
      WINDOW same_row AS (PARTITION BY name, key)),
    fields AS (
      SELECT name, key, node, field, CASE
          WHEN min(literal) OVER same_field = max(literal) OVER same_field THEN '0'
          ELSE coalesce(trim_scale(amount - min(amount) OVER same_field)::text, literal) END AS distance
      FROM versions, jsonb_each_text(row_json) AS columns (field, value), quote_nullable(value) AS literal,
        CAST(substring(value, '^-?[0-9]{1,99}(?:[.][0-9]{1,99})?$') AS numeric) AS amount
      WHERE is_balance WINDOW same_field AS (PARTITION BY name, key, field)),
    balances AS (
      SELECT name, key, node, sum(hashtextextended(ROW(field, distance)::text, 0)) AS hash
      FROM fields GROUP BY 1, 2, 3)
  SELECT name, node, copy_of, hashtextextended(key
    || CASE WHEN is_busy THEN '' ELSE ROW(surplus, coalesce(balances.hash, versions.hash))::text END, 0)
  FROM versions LEFT JOIN balances USING (name, key, node) $$;

-- Returns the fingerprints (hashes) of the differing rows for each table and node. `whole` is one fingerprint of
-- all those rows together. `parts` has one for each row, or is null above 500 rows. With `parts`, a difference that
-- the operator has accepted stays accepted after some of its rows have been corrected.
CREATE FUNCTION pg_temp.fingerprint_tables(names text[])
RETURNS TABLE (name text, node text, copy_of text, whole jsonb, parts jsonb) LANGUAGE sql AS $$
  SELECT name, node, copy_of, jsonb_build_array(left(to_hex(hashtextextended(sum(fingerprint)::text, 0)), 10)),
    CASE WHEN count(*) <= 500 THEN jsonb_agg(left(to_hex(fingerprint), 10)) FILTER (WHERE place <= 500) END
  FROM (SELECT *, row_number() OVER (PARTITION BY name, node) AS place
    FROM pg_temp.fingerprint_rows(names)) AS numbered
  GROUP BY 1, 2, 3 $$;

-- Decides "leave it" for each table whose differing rows the operator has all accepted earlier, so that the script
-- does not ask again. A table that newly missed commits may have touched is asked about anyway. A new copy of a
-- node is checked against its source node's fingerprints. Earlier releases saved only a row count, which never
-- matches.
CREATE FUNCTION pg_temp.keep_accepted_differences() RETURNS void LANGUAGE sql AS $$
  UPDATE questions AS q SET answer = 'leave it'
  WHERE NOT is_blocking AND NOT EXISTS (SELECT FROM missed_commits WHERE is_new AND missed_commits.name = q.name)
  AND name IN (
    SELECT name FROM request, pg_temp.fingerprint_tables(ARRAY(SELECT jsonb_object_keys(accepted))),
      jsonb_extract_path(accepted, name, coalesce(copy_of, node)) AS saved
    GROUP BY name HAVING every((saved @> whole OR saved @> parts) IS TRUE)) $$;

-- Returns the fingerprints to save for the tables whose differences the operator accepts, as {TABLE: {NODE:
-- [fingerprint of all differing rows, fingerprint of each row, ...]}}.
CREATE FUNCTION pg_temp.describe_accepted(names text[]) RETURNS jsonb LANGUAGE sql AS $$
  SELECT coalesce(jsonb_object_agg(name, by_node), '{}') FROM (
    SELECT name, jsonb_object_agg(node, whole || coalesce(parts, '[]')) AS by_node
    FROM pg_temp.fingerprint_tables(names) GROUP BY name) AS by_table $$;
