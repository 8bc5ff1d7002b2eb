-- Lets clients write again, by undoing the read-only setting of refuse-writes.sql.
-- Writes: postgresql.auto.conf
ALTER SYSTEM RESET default_transaction_read_only
