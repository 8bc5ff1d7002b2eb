-- The rows that a node starts with.

INSERT INTO shop.customers (note) SELECT 'seed' FROM generate_series(1, 2000);
INSERT INTO shop.orders (customer_id, note)
SELECT currval('shop.customers_id_seq') - n, 'seed' FROM generate_series(0, 199) AS n;
INSERT INTO "Back Office"."Invoice Lines" ("order", note)
SELECT id, 'seed' FROM shop.orders, generate_series(1, 5) WHERE node = current_setting('snowflake.node')::int;
INSERT INTO shop.events (kind, note) SELECT unnest('{sale,visit}'::text[]), 'seed' FROM generate_series(1, 50);
INSERT INTO "Back Office".audit_log (note) SELECT 'seed' FROM generate_series(1, 100);
INSERT INTO shop.sessions (note) SELECT 'seed' FROM generate_series(1, 10 * current_setting('snowflake.node')::int);
INSERT INTO shop.contacts (shared, note) SELECT n % 2 = 0, 'seed' FROM generate_series(1, 100) AS n;
