-- Returns the result of a comparison:
--   repaired, pending   [{node, action, rows}] that have been repaired, and that can be
--   differing           {TABLE: ROWS} that still differ. If `is_partial`, there are more
--   errors              why a repair has failed
--   skipped             the tables that could not be compared, if a node may have missed changes to them
--   for_ace             [{table, source}] in which ACE would insert the same rows as a repair does. It knows nothing of
--                       row filters, column lists, quoted names, or what the source has missed
SELECT jsonb_build_object(
  'repaired', ARRAY(SELECT jsonb_build_object('node', node, 'action', action, 'rows', sum(rows))
    FROM repairs WHERE error IS NULL GROUP BY node, action),
  'pending', ARRAY(SELECT jsonb_build_object('node', node, 'action', action, 'rows', count(*))
    FROM differences WHERE action IN ('insert', 'update', 'delete') GROUP BY node, action),
  'differing', (SELECT coalesce(jsonb_object_agg(name, rows), '{}')
    FROM (SELECT name, count(DISTINCT key) FILTER (WHERE action <> 'more') AS rows FROM differences GROUP BY 1) AS t),
  'is_partial', EXISTS (SELECT FROM differences WHERE action = 'more'),
  'errors', ARRAY(SELECT DISTINCT format('%s on %s', error, node) FROM repairs WHERE error IS NOT NULL),
  'skipped', ARRAY(SELECT DISTINCT name FROM skipped WHERE EXISTS (SELECT FROM losses WHERE NOT is_copy) ORDER BY 1),
  'for_ace', ARRAY(SELECT jsonb_build_object('table', t.name, 'source', min(n.name)) FROM tables t, nodes n
    WHERE has_deletes AND t.name NOT LIKE '%"%'
      AND NOT EXISTS (
        SELECT FROM spock.replication_set_table WHERE set_reloid = t.name::regclass AND set_att_list IS NOT NULL)
      AND (SELECT bool_or(action = 'insert') AND every(action IN ('insert', 'update', 'delete') AND node <> n.name)
        FROM differences WHERE name = t.name)
    GROUP BY t.name ORDER BY t.name))
