-- Skips 10,000 values of each sequence that is in use, or a hundredth of what it has left. The old primary may have handed
-- them out, and a row that got such a key again would overwrite the earlier one on the other nodes.
-- Writes: setval, on this node only
SELECT count(setval(format('%I.%I', schemaname, sequencename), (last_value + increment_by * steps)::bigint))
FROM pg_sequences, CAST(CASE WHEN increment_by > 0 THEN max_value ELSE min_value END AS numeric) AS bound,
  least(10000, div(bound - last_value, increment_by * 100.0)) AS steps
WHERE last_value IS NOT NULL AND schemaname !~ '^(spock$|pg_temp_)'
