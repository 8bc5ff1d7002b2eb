-- Writes a Spock sync event, a marker without user data that is sent to every subscriber, and returns its WAL position.
-- Writes: a message in the WAL
SELECT spock.sync_event() - '0/0'
