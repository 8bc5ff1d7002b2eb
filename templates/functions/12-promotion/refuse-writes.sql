-- Makes transactions read-only by default. The setting survives a promotion or a restart, but a client can override it.
-- Writes: postgresql.auto.conf
ALTER SYSTEM SET default_transaction_read_only = on
