-- Every value with FORGOTTEN in it is a personal value of person 7.
CREATE TABLE person (id int PRIMARY KEY, mail text NOT NULL UNIQUE, photo text, plan text, fax text)
    WITH (dbos.provenance = 'read_data');
CREATE INDEX ON person (left(photo, 40));
CREATE TABLE visit (who text, place text) WITH (dbos.provenance = 'write_data');
CREATE TABLE draft (who int PRIMARY KEY, note text)
    WITH (dbos.provenance = 'write_data', dbos.subject = who, dbos.personal = note);
CREATE FUNCTION set_mail(p_id int, p_mail text) RETURNS text LANGUAGE sql AS
    $$ UPDATE person SET mail = p_mail WHERE id = p_id RETURNING mail $$;
ALTER FUNCTION set_mail SET dbos.record = on;

INSERT INTO person VALUES
    (7, 'a-FORGOTTEN', 'b-FORGOTTEN' || (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n),
     'paid', 'c-FORGOTTEN'),
    (8, 'REMEMBERED', 'photo', 'free', 'fax');
SELECT set_mail(7, 'd-FORGOTTEN');
SELECT length(mail) FROM person;
INSERT INTO visit VALUES ('7', 'e-FORGOTTEN');
TRUNCATE visit;
INSERT INTO visit VALUES ('7', 'f-FORGOTTEN'), ('7', 'g-FORGOTTEN'), ('8', 'park');
DELETE FROM visit WHERE place LIKE 'f%';
ALTER TABLE visit RENAME who TO visitor;
INSERT INTO visit VALUES (NULL, 'i-FORGOTTEN');
UPDATE visit SET visitor = '7' WHERE visitor IS NULL;
CREATE TABLE card (id int PRIMARY KEY, number text);
INSERT INTO card VALUES (7, 'j-FORGOTTEN');
INSERT INTO draft VALUES (7, 'h-FORGOTTEN');
ALTER TABLE person DROP fax;
ALTER TABLE person ADD fax text;

CREATE TABLE trail (mail text);
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN INSERT INTO trail VALUES (OLD.mail); RETURN NEW; END $$;
CREATE TRIGGER keep BEFORE UPDATE ON person FOR EACH ROW EXECUTE FUNCTION keep();
