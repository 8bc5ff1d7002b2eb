-- Reloads the configuration, so that changed settings take effect.
-- Writes: nothing, but Postgres applies its configuration files
SELECT pg_reload_conf()
