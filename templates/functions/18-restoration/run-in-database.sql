-- Runs the SQL in the setting plan_recovery.statements in the database that plan_recovery.database names. A post_init
-- script is connected to the postgres database, so it has to start psql to reach another one. psql first connects over
-- TCP, with trust or certificate authentication, and falls back to peer authentication on the Unix socket.
-- Writes: whatever those statements do
DO $$ DECLARE db text := current_setting('plan_recovery.database');
  certs text := regexp_replace(current_setting('ssl_ca_file'), '[^/]*$', '');
BEGIN
  IF NOT EXISTS (SELECT FROM pg_database WHERE datname = db) THEN RETURN; END IF;
  EXECUTE format('COPY (SELECT string_to_table(%L, chr(10))) TO PROGRAM %L',
    current_setting('plan_recovery.statements'),
    format($sh$export PGDATABASE='%s' PGPORT=%s PGSSLCERT='%ssuperuser.crt' PGSSLKEY='%3$ssuperuser.key'
      p() { '%s/psql' -Xqw -v ON_ERROR_STOP=1 -U pgedge -h "$1"; }; p localhost || { [ $? = 2 ] && p '%s'; }$sh$,
      replace(db, '''', '''"''"'''), current_setting('port'), certs,
      (SELECT setting FROM pg_config AS c WHERE c.name = 'BINDIR'),
      split_part(current_setting('unix_socket_directories'), ',', 1)));
END $$
