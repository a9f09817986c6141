-- Stores the orders from $1 to $2.
INSERT INTO bench_analytics.orders
SELECT id, id * 7919 % 10000, id * 31 % 1000, id * 104729 % 100003,
       (ARRAY['new', 'paid', 'sent', 'done', 'lost'])[1 + id % 5]
FROM generate_series($1::int8, $2::int8) id
