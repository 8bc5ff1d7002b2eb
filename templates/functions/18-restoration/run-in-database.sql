-- Runs SQL in another database, for a post_init script. Such a script is connected to the database `postgres`, so it
-- has to start psql. The settings plan_recovery.statements and plan_recovery.database have the SQL and the target. psql
-- first tries TCP, with trust or certificate authentication, and then peer authentication on the Unix socket.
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
