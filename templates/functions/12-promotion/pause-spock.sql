-- Keeps Spock from applying the other nodes' commits, which wait in their slots meanwhile. On a read-only node, Spock
-- would fail to apply any commit that has a conflict or a schema change, and would then discard that commit.
-- Writes: postgresql.auto.conf
ALTER SYSTEM SET spock.readonly = 'all'
