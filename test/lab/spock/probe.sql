-- Inserts one row through each default, as the application. :note marks the rows. A failure stops no other statement.
\set ON_ERROR_STOP off

INSERT INTO shop.customers (note) VALUES (:'note');
INSERT INTO shop.orders (customer_id, note) SELECT min(id), :'note' FROM shop.customers WHERE note = 'seed';
INSERT INTO "Back Office"."Invoice Lines" ("order", note) SELECT id, note FROM shop.orders WHERE note = :'note';
INSERT INTO shop.events (kind, note) VALUES ('sale', :'note'), ('visit', :'note');
INSERT INTO "Back Office".audit_log (note) VALUES (:'note');
INSERT INTO shop.sessions (note) VALUES (:'note');
INSERT INTO shop.contacts (shared, note) VALUES (true, :'note'), (false, :'note' || ' private');
SELECT count(*) FROM "Back Office".revenue;
