-- Flushes the file systems of this instance's data directory, and of /etc, where systemd has the instance's unit.
-- Writes: nothing new, but it runs sync
COPY (SELECT WHERE false) TO PROGRAM 'sync -f . /etc';
SELECT to_jsonb(true)
