-- Replaces the old addresses of moved hosts in this instance's pg_service.conf. `moves` is {FORMER_ADDRESS:
-- NEW_ADDRESS}. A subscription that is down reads that file again when it next tries to connect.
-- Writes: COPY ... TO pg_service.conf
SET plan.moves = :'moves';
DO $$ DECLARE
  path text := regexp_replace(current_setting('data_directory'), '/data/pgdata$', '/configs/pg_service.conf');
  original text[] := string_to_array(rtrim(pg_read_file(path), E'\n'), E'\n');
  corrected text[]; line text;
BEGIN
  FOREACH line IN ARRAY original LOOP
    IF line LIKE 'host=%' THEN
      SELECT 'host=' || string_agg(coalesce(current_setting('plan.moves')::jsonb->>host, host), ',' ORDER BY place)
      INTO line FROM string_to_table(split_part(line, '=', 2), ',') WITH ORDINALITY AS hosts (host, place);
    END IF;
    corrected := corrected || line;
  END LOOP;
  IF corrected <> original THEN
    EXECUTE format('COPY (SELECT unnest(%L::text[])) TO %L', original, path || '.old');
    EXECUTE format('COPY (SELECT unnest(%L::text[])) TO %L', corrected, path);
  END IF;
END $$;
SELECT to_jsonb(true)
