-- Adds 100 MB to a node, without replicating them.

BEGIN;
SELECT spock.repair_mode(true);
INSERT INTO shop.documents SELECT n, repeat(md5(n::text), 33)
FROM generate_series(:batch * 100000 + 1, :batch * 100000 + 100000) AS n ON CONFLICT DO NOTHING;
COMMIT;
