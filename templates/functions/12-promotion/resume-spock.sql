-- Lets Spock apply the other nodes' commits again, by undoing the setting of pause-spock.sql.
-- Writes: postgresql.auto.conf
ALTER SYSTEM RESET spock.readonly
