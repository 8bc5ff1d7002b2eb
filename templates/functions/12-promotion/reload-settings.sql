-- Puts changed settings into force.
-- Writes: nothing, but Postgres applies its configuration files
SELECT pg_reload_conf()
