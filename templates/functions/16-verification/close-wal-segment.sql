-- Switches to a new WAL segment, and returns the name of the finished one, which can now be archived.
-- Writes: the rest of the segment
SELECT to_jsonb(pg_walfile_name(pg_switch_wal() - 1))
