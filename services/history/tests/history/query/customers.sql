CREATE TABLE customer (id int PRIMARY KEY, mail text) WITH (dbos.provenance = 'write_data');
ALTER TABLE customer SET (dbos.subject = 'id', dbos.personal = 'mail');
INSERT INTO customer SELECT n, n || '@example.com' FROM generate_series(1, 100) n;
