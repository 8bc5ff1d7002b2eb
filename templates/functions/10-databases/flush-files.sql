-- Runs sync on the file systems of this instance's data directory and of /etc, which has the instance's systemd unit.
-- Writes: nothing new, but it runs sync
COPY (SELECT WHERE false) TO PROGRAM 'sync -f . /etc';
SELECT to_jsonb(true)
