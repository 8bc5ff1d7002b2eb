-- An operator who leaves a difference as it is has looked at those rows, and at no others. So the decision is saved
-- with fingerprints of the differing rows, and a later comparison asks again unless it finds only those fingerprints.
-- A fingerprint is a hash, so no key or value of a row is saved in etcd.
--
-- Defines `keep_accepted` and `describe_accepted`.
-- Writes: temporary tables and functions, from the keys in plan_comparison

-- Returns a fingerprint of each node's version of each differing row in these tables. It leaves out what
-- replication changes on all nodes alike. So a row with delta-apply columns is described by how far the nodes are
-- apart, and a row without a key by its surplus. A row that kept changing while it was read has no version, and
-- only its key counts.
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

-- Returns, for each table and node, one fingerprint of all differing rows together, and one for each row. The
-- second kind keeps a difference accepted after some of its rows have been cleaned up. It is null if there are too
-- many.
CREATE FUNCTION pg_temp.fingerprint_tables(names text[])
RETURNS TABLE (name text, node text, copy_of text, whole jsonb, parts jsonb) LANGUAGE sql AS $$
  SELECT name, node, copy_of, jsonb_build_array(left(to_hex(hashtextextended(sum(fingerprint)::text, 0)), 10)),
    CASE WHEN count(*) <= 500 THEN jsonb_agg(left(to_hex(fingerprint), 10)) FILTER (WHERE place <= 500) END
  FROM (SELECT *, row_number() OVER (PARTITION BY name, node) AS place
    FROM pg_temp.fingerprint_rows(names)) AS numbered
  GROUP BY 1, 2, 3 $$;

-- Answers the question about each table in which the operator has accepted every differing row, unless a new loss
-- may have touched that table. A new copy of a node has the rows of its source, so the source's fingerprints apply
-- to it. Earlier releases saved only the number of rows, which matches no fingerprint.
CREATE FUNCTION pg_temp.keep_accepted() RETURNS void LANGUAGE sql AS $$
  UPDATE questions AS q SET answer = 'leave it'
  WHERE NOT is_blocking AND NOT EXISTS (SELECT FROM missed_commits WHERE is_new AND missed_commits.name = q.name) AND name IN (
    SELECT name FROM request, pg_temp.fingerprint_tables(ARRAY(SELECT jsonb_object_keys(accepted))),
      jsonb_extract_path(accepted, name, coalesce(copy_of, node)) AS saved
    GROUP BY name HAVING every((saved @> whole OR saved @> parts) IS TRUE)) $$;

-- Returns what is saved about the differences that the operator leaves: {TABLE: {NODE: [WHOLE, PART, ...]}}.
CREATE FUNCTION pg_temp.describe_accepted(names text[]) RETURNS jsonb LANGUAGE sql AS $$
  SELECT coalesce(jsonb_object_agg(name, by_node), '{}') FROM (
    SELECT name, jsonb_object_agg(node, whole || coalesce(parts, '[]')) AS by_node
    FROM pg_temp.fingerprint_tables(names) GROUP BY name) AS by_table $$;
