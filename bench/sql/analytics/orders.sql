-- Stores a range of orders.
INSERT INTO orders
SELECT id, id * 7919 % 10000, id * 31 % 1000, id * 104729 % 100003,
       (ARRAY['new', 'paid', 'sent', 'done', 'lost'])[1 + id % 5]
FROM generate_series(:first::int8, :last::int8) series(id)
