-- Restores a sequence on a rebuilt node, so that it does not repeat a key that the lost node generated.
-- First resets the sequence to its definition and position in the last backup. The lost node's later keys
-- form a series: that position plus multiples of the increment. So the sequence is then advanced to the
-- last key of that series in the table. There are two exceptions:
-- - Another node's sequence is further ahead in the same series, so some of the keys are that node's. The
--   lost node's keys are then assumed to end at the widest gap before the other node's position.
-- - The sequence was unused at the backup. It is then advanced to a key only if at least 1000 unused keys
--   follow that key.
-- Writes: ALTER SEQUENCE and setval, on this node only
SET plan.sequence = :'sequence';
DO $$ DECLARE s record; boundary numeric; last_step numeric; width numeric;
BEGIN
  SELECT * INTO s FROM jsonb_to_record(current_setting('plan.sequence')::jsonb) AS (name regclass, definition text,
    increment numeric, next numeric, is_called boolean, "table" regclass, "column" text, others numeric[]);
  EXECUTE format('ALTER SEQUENCE %s %s RESTART %s', s.name, s.definition, s.next);
  IF s."table" IS NULL THEN RETURN; END IF;

  SELECT min(step) INTO boundary
  FROM (SELECT (other - s.next) / s.increment AS step FROM unnest(s.others) AS other) steps
  WHERE step > 0 AND step = trunc(step);
  SELECT * INTO last_step, width FROM pg_temp.run_as_owner(s."table", 'steps numeric, gap numeric', format('
    WITH steps AS (
      SELECT (%1$s - %4$L::numeric) / %5$L::numeric AS step FROM %2$s, pg_sequence
      WHERE seqrelid = %7$s AND %1$s BETWEEN seqmin AND seqmax AND %1$s %3$s %4$L::bigint
        AND (%1$s - %4$L::numeric) %% %5$L::numeric = 0
      UNION ALL SELECT -1)
    SELECT step, coalesce(lead(step) OVER (ORDER BY step), %6$L) - step AS width FROM steps
    WHERE step < %6$L IS NOT FALSE ORDER BY width DESC NULLS FIRST LIMIT 1',
    s."column", s."table", CASE WHEN s.increment > 0 THEN '>=' ELSE '<=' END, s.next, s.increment, boundary,
    s.name::oid)) AS (steps numeric, gap numeric);
  PERFORM pg_temp.close_sandbox();

  IF s.is_called OR (last_step >= 0 AND coalesce(width, 1000) >= 1000) THEN
    PERFORM setval(s.name, (s.next + last_step * s.increment)::bigint);
  END IF;
END $$
