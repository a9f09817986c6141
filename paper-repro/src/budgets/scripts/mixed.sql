\set id random(1, 99000)
\set other random(1, 99000)
\set third random(1, 99000)
\set start random(1, 99000)
BEGIN;
SELECT body FROM items WHERE id = :start::int + 0;
SELECT body FROM items WHERE id = :start::int + 97;
SELECT body FROM items WHERE id = :start::int + 194;
SELECT body FROM items WHERE id = :start::int + 291;
SELECT body FROM items WHERE id = :start::int + 388;
SELECT body FROM items WHERE id = :start::int + 485;
SELECT body FROM items WHERE id = :start::int + 582;
SELECT body FROM items WHERE id = :start::int + 679;
SELECT body FROM items WHERE id = :start::int + 776;
SELECT body FROM items WHERE id = :start::int + 873;
SELECT body FROM items WHERE id BETWEEN :id AND :id::int + 99;
SELECT sum(k) FROM items WHERE id BETWEEN :other AND :other::int + 99;
SELECT body FROM items WHERE id BETWEEN :third AND :third::int + 99 ORDER BY body;
SELECT DISTINCT body FROM items WHERE id BETWEEN :start AND :start::int + 99 ORDER BY body;
UPDATE items SET k = k + 1 WHERE id = :id;
UPDATE items SET body = repeat(md5(body), 4) WHERE id = :other;
DELETE FROM items WHERE id = :third;
INSERT INTO items VALUES (:third, :third, repeat('b', 128), repeat('p', 60)) ON CONFLICT DO NOTHING;
COMMIT;
