-- Text search without an index. ../random has the seeded comparison, which covers Unicode.

-- The types.
SELECT $$b:3,1A,3B a 'it''s' 'x y':20000 c\\d$$::tsvector, ''::tsvector, NULL::tsvector;
SELECT 'a:0'::tsvector;
SELECT 'a:1AB'::tsvector;
SELECT $$'open$$::tsvector;
SELECT repeat('a', 2047)::tsvector;
SELECT string_agg(md5(g::text), ' ')::tsvector FROM generate_series(1, 33000) g;
SELECT 'a:*BA & !(b | c) <2> (d <-> e)'::tsquery, ''::tsquery, tsquery 'a', tsvector 'b a';
SELECT 'a b'::tsquery;
SELECT 'a &'::tsquery;
SELECT '(a'::tsquery;
SELECT 'a <16385> b'::tsquery;
SELECT 'a:A'::tsquery = 'a:*', 'a:1A'::tsvector = 'a:1', ARRAY['a b'::tsvector], to_json('a:1'::tsvector);
SELECT 'English'::regconfig, 'pg_catalog."simple"'::regconfig::text, 3748::regconfig, 'simple'::regconfig::int4;
SELECT 'simple'::text::regconfig::oid, 0::regconfig, 'simple'::regconfig = 3748, 'simple'::regconfig < 'english'::regconfig;
SELECT 'klingon'::regconfig;
SELECT ''::regconfig;
-- differs: there is no stemmer for Basque
SELECT to_tsvector('basque', 'etxeak');
SELECT cfgname, cfgparser, pg_ts_config_is_visible(oid), to_tsvector(oid, 'cats') FROM pg_ts_config WHERE oid = 'english'::regconfig;
SELECT typname, typlen, typalign, typstorage, typcategory, typinput FROM pg_type WHERE oid IN (3614, 3615, 3734);
SELECT get_current_ts_config(), current_setting('default_text_search_config');
SELECT set_config('default_text_search_config', 'klingon', true);
CREATE FUNCTION simple_vector(t text) RETURNS tsvector LANGUAGE sql SET default_text_search_config = simple AS 'SELECT to_tsvector(t)';
SELECT simple_vector('the cats'), to_tsvector('the cats');

-- Documents and queries.
SELECT to_tsvector('Mail joe.b@example.org, see https://example.org:80/a?b=1 or /usr/lib/x.so <a href="x">up-to-date</a> -1.5e3 v1.2.3 &amp;');
SELECT to_tsvector('a <script>hidden</script> <!-- hidden --> shown'), to_tsvector(''), to_tsvector(NULL), to_tsvector(NULL, 'a');
SELECT to_tsvector(repeat('x', 2047) || ' cat'), length(to_tsvector(repeat('x', 2046))), right(to_tsvector(repeat('cats', 251))::text, 8);
SELECT to_tsvector(repeat('cat ', 300)), to_tsvector(repeat('a ', 16382) || 'cat cat rat') || 'cat:1A dog:2';
SELECT to_tsvector('english'::text, 'cats');
SELECT to_tsvector('{"b": "fat cats", "a": ["the", "rats of", 1, true, null], "c": "x\ny"}'::json);
SELECT to_tsvector('simple', '{"b": "fat cats", "a": ["rats", 1]}'::jsonb), to_tsvector('"cats"'::jsonb);
SELECT jsonb_to_tsvector('{"cats": [1.50, false, "rats"]}', '"all"'), json_to_tsvector('simple', '{"k" : -1e2, "l": "v"}', '["key", "numeric"]');
SELECT jsonb_to_tsvector('{}', '"some"');
SELECT to_tsquery($$'fat the cats':*A & !the | Rats$$), plainto_tsquery('the'), phraseto_tsquery('simple', 'a b'), to_tsquery(NULL);
SELECT websearch_to_tsquery('"fat cats" -rats or dogs "open');
SELECT numnode(plainto_tsquery(repeat('cat ', 1000))), 'cat:1'::tsvector @@ phraseto_tsquery(repeat('cat ', 1000));
SELECT length(q::text), q = q, 'cat:1'::tsvector @@ q FROM websearch_to_tsquery(repeat('-', 30) || 'cat') q;
-- differs: a query has at most 2,000 nodes
SELECT numnode(plainto_tsquery(repeat('cat ', 1001)));
-- differs: a document has at most 8 MiB
SELECT to_tsvector(repeat(' ', 8388609));

-- Operators and small functions.
SELECT 'fat cats' @@ 'cat', 'fat cats'::varchar @@ 'cat'::tsquery, 'a'::tsquery @@ 'a'::tsvector, 'a'::tsvector @@@ 'a', 'a'::tsvector @@ NULL;
SELECT 'a'::tsvector @@ '', ''::tsvector @@ '!a', 'a b'::tsvector @@ 'a <-> b', 'a'::tsvector @@ 'a:A';
SELECT 'a'::tsquery || 'b' <-> 'c' && !!'d'::tsquery, ''::tsquery && 'a', !!''::tsquery, tsquery_phrase('a', 'b', 3), 'a'::tsquery <@ 'a | b';
SELECT tsquery_phrase('a', 'b', -1);
SELECT length('a b'::tsvector), length('a b'), strip('a:1'), setweight('a:1 b', 'A'), 'a'::tsvector || 'b'::text;
SELECT ts_delete('a b c', 'a'), ts_delete('a b c', ARRAY['b', NULL]), tsvector_to_array('b a'), array_to_tsvector('{b,a,b}');
SELECT array_to_tsvector('{a,NULL}');
SELECT array_to_tsvector('{a,""}');
SELECT ts_filter('a:1', '{x}');
SELECT * FROM unnest('a:1A,2 b'::tsvector);
SELECT unnest('a:1A,2 b'::tsvector);
SELECT ts_rank('a:1', ''), ts_rank('', 'a'), ts_rank('a:1', 'a & b'), ts_rank(ARRAY[0.5, 1, 1, 1], 'a:1'::tsvector, 'a'::tsquery), ts_rank_cd('a', 'a');
SELECT ts_rank('{1,1,1}', 'a'::tsvector, 'a');
SELECT ts_rank('{1,1,1,2}', 'a'::tsvector, 'a');
SELECT ts_rank_cd('{1,1,1,NULL}', 'a'::tsvector, 'a');

-- Headlines.
SELECT ts_headline('The <i>cats</i> sleep', 'cat'), ts_headline('', 'cat'), ts_headline('cats', ''), ts_headline('cats', 'cat'::tsquery, NULL);
SELECT ts_headline('english', 'The <i>cats</i>', 'cat'::tsquery, $$HighlightAll=true, StartSel='<a b=''c''>', StopSel = "</a, >"$$);
SELECT ts_headline('{"cat": ["fat cats", 1.0, null]}'::json, 'cat'), ts_headline('{"cat": ["fat cats", 1]}'::jsonb, 'cat', 'StartSel=<');
SELECT ts_headline('a', 'a'::tsquery, 'MaxWords=3');
SELECT ts_headline('a', 'a'::tsquery, 'MaxWords=x');
SELECT ts_headline('a', 'a'::tsquery, 'Colour=red');
SELECT ts_headline('a', 'a'::tsquery, 'MaxWords');

-- Columns.
CREATE TABLE page (id int PRIMARY KEY, title varchar(50), body text, config regconfig DEFAULT 'english', saved tsquery,
    words tsvector GENERATED ALWAYS AS (setweight(to_tsvector('english', title), 'A') || to_tsvector(config, coalesce(body, ''))) STORED);
CREATE INDEX page_words ON page (words);
CREATE INDEX page_title ON page (to_tsvector('english', title));
CREATE INDEX ON page (to_tsvector(title));
SELECT pg_get_indexdef('page_title'::regclass);
INSERT INTO page (id, title, body, saved) VALUES (1, 'Cats', 'Fat rats', 'rat'), (2, 'Rats', 'Cats eat rats', 'a & b'), (3, NULL, NULL, NULL), (4, 'Dogs', NULL, 'dog:A');
UPDATE page SET config = 'simple' WHERE words @@ 'fat <-> rat';
SELECT * FROM page ORDER BY words;
SELECT saved, count(*) FROM page GROUP BY saved ORDER BY saved;
SELECT id, ts_rank(words, q), ts_rank_cd(words, q), ts_headline(config, body, q) FROM page, to_tsquery('cats') q WHERE words @@ q ORDER BY 2 DESC;
SELECT id FROM page WHERE words @@ saved;
SELECT id FROM page WHERE words = 'dog:1A' OR body @@ 'eating';
CREATE VIEW found AS SELECT id FROM page WHERE words @@ (!! to_tsquery('english', 'dog') && ('cat'::tsquery <-> 'eat')) AND words @@ !! !! 'cat'::tsquery;
SELECT * FROM found;

-- The triggers.
CREATE TABLE film (id int PRIMARY KEY, "Ti'tle" varchar(50), plot text, config regconfig DEFAULT 'simple', fixed tsvector NOT NULL, own tsvector);
CREATE TRIGGER fixed BEFORE INSERT OR UPDATE ON film FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger('fixed', 'pg_catalog.english', 'Ti''tle', 'plot');
CREATE TRIGGER own BEFORE INSERT OR UPDATE ON film FOR EACH ROW WHEN (NEW.id > 1) EXECUTE PROCEDURE pg_catalog.tsvector_update_trigger_column(own, config, plot);
SELECT tgfoid, pg_get_triggerdef(oid, true) FROM pg_trigger WHERE tgname = 'fixed';
INSERT INTO film VALUES (1, 'Cats of the', 'Fat rats'), (2, NULL, 'The dogs'), (3, NULL, NULL) RETURNING *;
UPDATE film SET fixed = 'manual', config = 'english' RETURNING *;
UPDATE film SET plot = plot WHERE id = 2 RETURNING *;
INSERT INTO film VALUES (1, 'Birds') ON CONFLICT (id) DO UPDATE SET "Ti'tle" = excluded."Ti'tle" RETURNING *;
INSERT INTO film VALUES (4, 'a', 'b', NULL);
ALTER TABLE film RENAME plot TO story;
INSERT INTO film VALUES (4);
UPDATE film SET story = 'a';
DROP TRIGGER own ON film;
CREATE OR REPLACE TRIGGER fixed BEFORE INSERT ON film FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(fixed, english, story);
INSERT INTO film VALUES (4);
CREATE OR REPLACE TRIGGER fixed BEFORE INSERT ON film FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(fixed, 'pg_catalog.simple', id);
INSERT INTO film VALUES (4);
DROP TABLE film;
