-- Lets a post_init script run SQL in another database, by starting psql. The script itself is connected to
-- the database `postgres`. The SQL comes from the setting plan_recovery.statements, and the database name
-- from plan_recovery.database. psql first tries TCP, with trust or certificate authentication. It then
-- tries the Unix socket, with peer authentication.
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
