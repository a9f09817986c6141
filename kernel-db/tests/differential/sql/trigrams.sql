-- The functions and operators of pg_trgm.
SELECT similarity('a', 'b');
CREATE EXTENSION pg_trgm;
SELECT show_trgm('A cat, 2 CATS_x'), show_trgm(''), show_trgm('--'), show_trgm(NULL);
SELECT similarity('word', 'two words'), word_similarity('word', 'two words'), strict_word_similarity('word', 'two words');
SELECT similarity('', ''), word_similarity('', 'a'), strict_word_similarity('a', ''), similarity('a', NULL);
CREATE TABLE person (id int PRIMARY KEY, name varchar(30));
INSERT INTO person VALUES (1, 'Katy Stevens'), (2, 'Stephen Keats'), (3, 'Steven'), (4, NULL), (5, '');
SELECT id, name % 'steven', 'steven' <% name, name %> 'steven', 'steven' <<% name, name %>> 'steven' FROM person;
CREATE VIEW distances AS SELECT id, name <-> 'steven' a, 'steven' <<-> name b, name <->> 'steven' c, 'steven' <<<-> name d, name <->>> 'steven' e FROM person;
SELECT * FROM distances;
SELECT id FROM person ORDER BY name || 's' <-> 'stevens', id LIMIT 2;
SELECT 'cat' % 'cats', 'cat' <-> 'cats', 7 % '4';
SELECT show_limit(), current_setting('pg_trgm.word_similarity_threshold'), current_setting('pg_trgm.strict_word_similarity_threshold');
CREATE FUNCTION near(t text) RETURNS SETOF int LANGUAGE sql SET pg_trgm.similarity_threshold = 0.1 AS 'SELECT id FROM person WHERE name % t';
SELECT * FROM near('steven');
SELECT set_config('pg_trgm.similarity_threshold', '2', true);
SELECT set_limit(-1);
SELECT set_limit(0.5), set_limit(0.3);
