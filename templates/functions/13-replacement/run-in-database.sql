-- Runs plan_recovery.statements in plan_recovery.database, because a post_init script is connected to postgres.
DO $$ BEGIN
  IF NOT EXISTS (SELECT FROM pg_database WHERE datname = current_setting('plan_recovery.database')) THEN RETURN; END IF;
  EXECUTE format('COPY (SELECT string_to_table(%L, chr(10))) TO PROGRAM %L',
    current_setting('plan_recovery.statements'),
    format('PGDATABASE=''%s'' ''%s/psql'' -Xqw -v ON_ERROR_STOP=1 -h localhost -p %s -U pgedge',
      replace(current_setting('plan_recovery.database'), '''', '''"''"'''),
      (SELECT setting FROM pg_config WHERE name = 'BINDIR'), current_setting('port')));
END $$
