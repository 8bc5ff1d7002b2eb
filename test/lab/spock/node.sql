-- What the owner sets up on each node by itself. It can be run again, to put a node back in order.

SET spock.enable_ddl_replication = off;

SELECT 'CREATE ROLE "Reporting Team"' WHERE to_regrole('"Reporting Team"') IS NULL \gexec
GRANT USAGE ON SCHEMA shop, "Back Office", snowflake TO clerk, "Reporting Team";
GRANT ALL ON ALL TABLES IN SCHEMA public, shop, "Back Office" TO clerk;
GRANT ALL ON ALL SEQUENCES IN SCHEMA shop, "Back Office" TO clerk;

CREATE MATERIALIZED VIEW IF NOT EXISTS "Back Office".revenue AS SELECT node, sum(total) FROM shop.orders GROUP BY node;
REFRESH MATERIALIZED VIEW "Back Office".revenue;
GRANT SELECT ON "Back Office".revenue TO clerk, "Reporting Team";

-- Spock does not replicate plain sequences, so node N takes its keys from the Nth million.
SELECT current_setting('snowflake.node')::int * 1000000 AS low \gset
SELECT :low + 999999 AS high \gset
SELECT coalesce(max(id) + 1, :low) AS next FROM shop.customers WHERE id BETWEEN :low AND :high \gset
ALTER SEQUENCE shop.customers_id_seq MINVALUE :low MAXVALUE :high START :low RESTART :next;
SELECT coalesce(max("Line No") + 1, :low) AS next FROM "Back Office"."Invoice Lines"
WHERE "Line No" BETWEEN :low AND :high \gset
ALTER SEQUENCE "Back Office"."Invoice Lines_Line No_seq" MINVALUE :low MAXVALUE :high START :low RESTART :next;

-- Sessions are local on purpose, and contacts have a replication set of their own, with a row filter.
SELECT spock.repset_remove_table(set_name, relid) FROM spock.tables
WHERE relname IN ('sessions', 'contacts') AND set_name IS NOT NULL;
SELECT spock.repset_create('shared_contacts')
WHERE NOT EXISTS (SELECT FROM spock.replication_set WHERE set_name = 'shared_contacts');
SELECT spock.repset_add_table('shared_contacts', 'shop.contacts', row_filter := 'shared');
