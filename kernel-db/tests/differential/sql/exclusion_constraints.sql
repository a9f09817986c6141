-- EXCLUDE with equality.
CREATE TABLE member (id int PRIMARY KEY, mail text, team int, is_active bool DEFAULT true, EXCLUDE USING btree (lower(mail) WITH =, team WITH =) WHERE (is_active));
INSERT INTO member VALUES (1, 'Ann', 1), (2, 'ann', 2), (3, NULL, 1), (4, NULL, 1);
INSERT INTO member VALUES (5, 'ANN', 1);
INSERT INTO member VALUES (5, 'ANN', 1, false);
UPDATE member SET is_active = true WHERE id = 5;
INSERT INTO member VALUES (6, 'aNN', 2), (7, 'bob', 2) ON CONFLICT DO NOTHING RETURNING id;
INSERT INTO member VALUES (6, 'aNN', 2) ON CONFLICT ON CONSTRAINT member_lower_team_excl DO NOTHING;
INSERT INTO member VALUES (6, 'aNN', 2) ON CONFLICT ON CONSTRAINT member_lower_team_excl DO UPDATE SET team = 3;
DO $$ BEGIN INSERT INTO member VALUES (6, 'BOB', 2); EXCEPTION WHEN exclusion_violation THEN INSERT INTO member VALUES (6, 'BOB', 3); END $$;
SELECT * FROM member ORDER BY id;
CREATE TABLE seat (id int PRIMARY KEY, n int, note text);
INSERT INTO seat VALUES (1, 1), (2, 1);
ALTER TABLE seat ADD CONSTRAINT one_each EXCLUDE (n WITH =) INCLUDE (note);
UPDATE seat SET n = id;
ALTER TABLE seat ADD CONSTRAINT one_each EXCLUDE (n WITH =) INCLUDE (note), ADD EXCLUDE USING hash (note WITH =);
UPDATE seat SET note = 'same';
-- It is no unique key.
INSERT INTO seat VALUES (3, 1) ON CONFLICT (n) DO NOTHING;
CREATE TABLE ticket (n int REFERENCES seat (n));
-- The catalogue.
SELECT conname, contype, conkey, pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid IN ('member'::regclass, 'seat'::regclass) ORDER BY 1;
SELECT indisunique, indisexclusion, pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'seat'::regclass ORDER BY 3;
SELECT constraint_name::text FROM information_schema.key_column_usage WHERE table_name = 'seat';
CREATE TABLE copy (LIKE seat INCLUDING ALL);
INSERT INTO copy VALUES (1, 1), (2, 1);
DROP INDEX one_each;
ALTER TABLE seat DROP CONSTRAINT one_each;
UPDATE seat SET n = 1;
ALTER TABLE member RENAME mail TO address;
INSERT INTO member VALUES (8, 'ANN', 1);
ALTER TABLE member DROP team;
INSERT INTO member VALUES (8, 'ANN');
CREATE TABLE bad (a int[], EXCLUDE USING gin (a WITH =));
CREATE TABLE later (a int, EXCLUDE (a WITH =) DEFERRABLE);
INSERT INTO later VALUES (1), (2);
UPDATE later SET a = a + 1;
UPDATE later SET a = 1;
