-- name: count
SELECT count(*) FROM orders;

-- name: group-by
SELECT product, count(*), sum(amount) FROM orders GROUP BY product ORDER BY product;

-- name: join
SELECT c.region, count(*), sum(o.amount)
FROM orders o JOIN customers c ON c.id = o.customer
GROUP BY c.region ORDER BY c.region;

-- name: top-10
SELECT id, amount FROM orders WHERE status = 'paid' ORDER BY amount DESC, id LIMIT 10;

-- name: window
SELECT count(*), sum(amount)
FROM (SELECT amount, rank() OVER (PARTITION BY customer ORDER BY amount DESC) r FROM orders) ranked
WHERE r <= 3;
