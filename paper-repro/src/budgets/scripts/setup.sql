CREATE TABLE items (id int PRIMARY KEY, k int NOT NULL, body text NOT NULL, pad text NOT NULL);
CREATE INDEX ON items (k);
INSERT INTO items
SELECT g, g, repeat(md5(g::text), 4), repeat('p', 60) FROM generate_series(1, 100000) g;
