-- Advances each sequence that is in use by 10,000 values, or by 1% of its remaining values if that is less. The
-- old primary may have issued those values in commits that the promoted replica never received. A new row that
-- reused such a key would overwrite the earlier row on the other nodes.
-- Writes: setval, on this node only
SELECT count(setval(format('%I.%I', schemaname, sequencename), (last_value + increment_by * steps)::bigint))
FROM pg_sequences, CAST(CASE WHEN increment_by > 0 THEN max_value ELSE min_value END AS numeric) AS bound,
  least(10000, div(bound - last_value, increment_by * 100.0)) AS steps
WHERE last_value IS NOT NULL AND schemaname !~ '^(spock$|pg_temp_)'
