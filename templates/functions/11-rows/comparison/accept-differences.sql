-- The operator can accept that some rows differ between nodes. That decision must cover only the rows that were shown.
-- So a fingerprint of each shown row is saved, and a later comparison asks again if any other row differs. A
-- fingerprint is a hash, so no key or value of a row is saved in etcd.
--
-- Defines `keep_accepted_differences` and `fingerprint_accepted_rows`.
-- Writes: temporary tables and functions, from the keys in plan_comparison

-- Returns a fingerprint (a hash) of each node's version of each differing row in the named tables. Normal
-- replication must not change a fingerprint, so in three cases less than the whole row is hashed:
--   a delta-apply column, such as a balance     only the amount by which the nodes differ
--   a table without a key                       only the number of surplus identical rows
--   a row that kept changing while being read   only its key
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

-- Returns the fingerprints (hashes) of the differing rows, for each table and node. `whole` is a single fingerprint
-- of all those rows. `parts` has a fingerprint for each row, or is null above 500 rows. `parts` lets an accepted
-- difference stay accepted after some of its rows have been corrected.
CREATE FUNCTION pg_temp.fingerprint_tables(names text[])
RETURNS TABLE (name text, node text, copy_of text, whole jsonb, parts jsonb) LANGUAGE sql AS $$
  SELECT name, node, copy_of, jsonb_build_array(left(to_hex(hashtextextended(sum(fingerprint)::text, 0)), 10)),
    CASE WHEN count(*) <= 500 THEN jsonb_agg(left(to_hex(fingerprint), 10)) FILTER (WHERE place <= 500) END
  FROM (SELECT *, row_number() OVER (PARTITION BY name, node) AS place
    FROM pg_temp.fingerprint_rows(names)) AS numbered
  GROUP BY 1, 2, 3 $$;

-- Avoids asking the operator twice about the same difference. Answers "leave it" for each table whose
-- differing rows the operator has all accepted before. The operator is still asked if:
-- - a newly found missed commit may have written to the table
-- - the rows were accepted with an earlier release of plan, which saved no fingerprints (row hashes)
-- What was accepted for a node also counts for a new copy of that node.
CREATE FUNCTION pg_temp.keep_accepted_differences() RETURNS void LANGUAGE sql AS $$
  UPDATE questions AS q SET answer = 'leave it'
  WHERE NOT is_blocking AND NOT EXISTS (SELECT FROM missed_commits WHERE is_new AND missed_commits.name = q.name)
  AND name IN (
    SELECT name FROM request, pg_temp.fingerprint_tables(ARRAY(SELECT jsonb_object_keys(accepted))),
      jsonb_extract_path(accepted, name, coalesce(copy_of, node)) AS saved
    GROUP BY name HAVING every((saved @> whole OR saved @> parts) IS TRUE)) $$;

-- Returns hashes ("fingerprints") of the rows whose differences the operator accepts, to be saved for the next
-- comparison. The format is {TABLE: {NODE: [hash of all differing rows, hash of each row, ...]}}.
CREATE FUNCTION pg_temp.fingerprint_accepted_rows(names text[]) RETURNS jsonb LANGUAGE sql AS $$
  SELECT coalesce(jsonb_object_agg(name, by_node), '{}') FROM (
    SELECT name, jsonb_object_agg(node, whole || coalesce(parts, '[]')) AS by_node
    FROM pg_temp.fingerprint_tables(names) GROUP BY name) AS by_table $$;
