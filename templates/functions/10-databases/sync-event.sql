-- Sends a message to every subscriber, and returns its position. It holds no user data.
-- Writes: a message in the WAL
SELECT spock.sync_event() - '0/0'
