-- Closes the current WAL segment, and returns its name.
-- Writes: the rest of the segment
SELECT to_jsonb(pg_walfile_name(pg_switch_wal() - 1))
