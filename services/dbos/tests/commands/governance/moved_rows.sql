-- Each value that starts with MOVED ends up with the subject 7. The others never do.
CREATE TABLE orders (id int PRIMARY KEY, customer int, address text)
    WITH (dbos.provenance = 'read_data', dbos.subject = customer, dbos.personal = address);
CREATE TABLE person (id int PRIMARY KEY, mail text, city text)
    WITH (dbos.provenance = 'write_data', dbos.subject = id, dbos.personal = 'mail,city');

-- Another person had this key before.
INSERT INTO orders VALUES (1, 8, 'KEPT earlier row');
DELETE FROM orders;
INSERT INTO orders VALUES (1, 100, 'MOVED once'), (2, NULL, 'MOVED often'), (3, 100, 'KEPT guest');
SELECT count(address) FROM orders;
UPDATE orders SET customer = 7 WHERE id = 1;

UPDATE orders SET customer = 101 WHERE id = 2;
UPDATE orders SET id = 20 WHERE id = 2;
UPDATE orders SET customer = 102, address = 'MOVED again' WHERE id = 20;
UPDATE orders SET id = 21, customer = 7 WHERE id = 20;

-- The next owner's own values stay.
UPDATE orders SET customer = 9, address = NULL WHERE id = 1;
UPDATE orders SET address = 'KEPT next owner' WHERE id = 1;

-- The subject is the key, and one statement renumbers several people of one city.
INSERT INTO person VALUES (105, 'KEPT five', 'Oslo'), (106, 'KEPT six', 'Oslo'), (107, 'MOVED seven', 'Oslo');
UPDATE person SET id = id - 100;
