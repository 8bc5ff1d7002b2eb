-- Keeps ordinary clients from writing, also after a promotion or a restart.
-- Writes: postgresql.auto.conf
ALTER SYSTEM SET default_transaction_read_only = on
