-- Puts changed settings into force.
SELECT pg_reload_conf()
