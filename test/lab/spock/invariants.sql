-- Prints each rule of the application that this node breaks. Nodes that are equal can all be wrong.

SELECT format('%s balances differ from the ledger, by %s in all', count(*), sum(balance - total))
FROM shop.accounts AS a, LATERAL (SELECT coalesce(sum(amount), 0) AS total FROM shop.ledger WHERE account_id = a.id) AS l
WHERE balance <> total HAVING count(*) > 0;

SELECT format('%s %s have no parent', count(*), kind) FROM (
  SELECT 'orders' FROM shop.orders WHERE customer_id NOT IN (SELECT id FROM shop.customers)
  UNION ALL SELECT 'invoice lines' FROM "Back Office"."Invoice Lines" WHERE "order" NOT IN (SELECT id FROM shop.orders)
) AS orphans (kind) GROUP BY kind;
