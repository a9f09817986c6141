\set k random(1, 1000)
SELECT body FROM items WHERE k = :k;
