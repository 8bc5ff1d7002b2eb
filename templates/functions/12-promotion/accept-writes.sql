-- Lets clients write again, by removing the setting that refuse-writes.sql has made.
-- Writes: postgresql.auto.conf
ALTER SYSTEM RESET default_transaction_read_only
