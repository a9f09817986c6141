-- Procedures, polymorphic functions and cursors in a transaction, and with parameters.
CREATE TABLE item (k int PRIMARY KEY);
CREATE FUNCTION same(a anyelement) RETURNS anyelement LANGUAGE plpgsql AS $$ BEGIN RETURN a; END $$;
CREATE PROCEDURE add_item(n int, OUT total int8) LANGUAGE plpgsql AS $$ DECLARE c CURSOR FOR SELECT count(*) FROM item; BEGIN INSERT INTO item VALUES (same(n)); OPEN c; FETCH c INTO total; CLOSE c; END $$;
BEGIN;
CALL add_item(1, NULL);
CALL add_item(2, 0);
CREATE OR REPLACE FUNCTION same(a anyelement) RETURNS anyelement LANGUAGE sql AS $$ SELECT a + a $$;
CALL add_item(3, NULL);
SELECT * FROM item ORDER BY k;
ROLLBACK;
CALL add_item(3, NULL);
SELECT * FROM item;
BEGIN READ ONLY;
CALL add_item(4, NULL);
ROLLBACK;
PREPARE twice (text, int) AS SELECT same($1), same($2);
EXECUTE twice('a', 1);
