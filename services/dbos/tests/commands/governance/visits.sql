-- 100 people with 50 visits each. Every value with FORGOTTEN in it is a personal value of person 7.
CREATE TABLE person (id int PRIMARY KEY, mail text, plan text)
    WITH (dbos.subject = id, dbos.personal = mail);
CREATE TABLE visit (id int PRIMARY KEY, who int, place text, paid numeric(7, 2), minutes int)
    WITH (dbos.subject = who, dbos.personal = 'place,paid');
INSERT INTO person
SELECT n, CASE n WHEN 7 THEN 'mail-FORGOTTEN' ELSE 'mail-' || n END, 'plan-' || n % 3
FROM generate_series(0, 99) n;
INSERT INTO visit
SELECT n, n % 100, CASE n % 100 WHEN 7 THEN 'FORGOTTEN' ELSE 'place-' || n % 11 END, n / 4.0, n % 60
FROM generate_series(1, 5000) n;
ANALYZE;
