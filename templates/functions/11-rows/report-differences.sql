-- Returns the result of a comparison:
--   repaired, pending   [{node, action, rows}] that have been repaired, and that can be
--   differing           {TABLE: ROWS} that still differ. If `is_partial`, there are more
--   errors              why a repair has failed
--   skipped             the tables that could not be compared, if a node may have missed changes to them
SELECT jsonb_build_object(
  'repaired', ARRAY(SELECT jsonb_build_object('node', node, 'action', action, 'rows', sum(rows))
    FROM repairs WHERE error IS NULL GROUP BY node, action),
  'pending', ARRAY(SELECT jsonb_build_object('node', node, 'action', action, 'rows', count(*))
    FROM differences WHERE action IN ('insert', 'update', 'delete') GROUP BY node, action),
  'differing', (SELECT coalesce(jsonb_object_agg(name, rows), '{}')
    FROM (SELECT name, count(DISTINCT key) FILTER (WHERE action <> 'more') AS rows FROM differences GROUP BY 1) AS t),
  'is_partial', EXISTS (SELECT FROM differences WHERE action = 'more'),
  'errors', ARRAY(SELECT DISTINCT format('%s on %s', error, node) FROM repairs WHERE error IS NOT NULL),
  'skipped', ARRAY(SELECT DISTINCT name FROM skipped WHERE EXISTS (SELECT FROM losses WHERE NOT is_copy) ORDER BY 1))
