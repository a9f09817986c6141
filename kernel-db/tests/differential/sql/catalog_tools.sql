-- What frameworks read from the catalogue: statistics views, pseudo-types and updatable relations.
CREATE TABLE shelf (id serial PRIMARY KEY, label varchar(20) UNIQUE, sizes int4 ARRAY);
CREATE INDEX shelf_lower ON shelf (lower(label));
CREATE MATERIALIZED VIEW frozen AS SELECT id FROM shelf;
CREATE VIEW plain AS SELECT id, upper(label) AS loud FROM shelf;
CREATE VIEW computed AS SELECT id + 1 AS next FROM shelf;
CREATE VIEW counted AS SELECT count(*) AS n FROM shelf;
CREATE VIEW stacked AS SELECT n FROM counted;
SELECT schemaname, relname, relid::regclass::text FROM pg_statio_user_tables;
SELECT relname FROM pg_statio_all_tables WHERE relname IN ('shelf', 'plain', 'pg_class');
SELECT relname FROM pg_statio_sys_tables WHERE relname IN ('shelf', 'plain', 'pg_class');
SELECT relname FROM pg_stat_xact_user_tables;
SELECT relname, relid::regclass::text, indexrelname, indexrelid::regclass::text FROM pg_stat_user_indexes;
SELECT indexrelname FROM pg_statio_all_indexes WHERE schemaname = 'public';
SELECT schemaname, relname FROM pg_statio_all_sequences;
SELECT * FROM pg_statio_sys_sequences;
SELECT * FROM pg_stat_all_indexes WHERE false;
SELECT * FROM pg_statio_all_tables WHERE false;

SELECT oid, typname, typlen, typbyval, typcategory, typalign, typinput::text FROM pg_type WHERE typtype = 'p' AND typelem = 0;
SELECT oid::regtype::text, format_type(oid, NULL), pg_type_is_visible(oid) FROM pg_type WHERE typtype = 'p' AND typelem = 0;
SELECT 'trigger'::regtype::oid, 'pg_catalog.CString'::regtype::oid, '"any"'::regtype::text, to_regtype('anyarray')::oid;
SELECT 'public.cstring'::regtype;
SELECT 'array_in(cstring,oid,integer)'::regprocedure::oid, 'pg_catalog.int4out( int )'::regprocedure::text;
SELECT 'array_in(cstring)'::regprocedure;
SELECT to_regprocedure('public.array_in(cstring,oid,integer)')::oid;
SELECT typname FROM pg_type WHERE typinput = 'array_in(cstring,oid,integer)'::regprocedure AND typelem IN (16, 25);
SELECT f::regprocedure::text, f::regprocedure::text::regprocedure::oid
FROM pg_type, unnest(ARRAY[typinput::oid, typoutput::oid, typreceive::oid, typsend::oid]) f
WHERE typtype = 'p' AND typelem = 0 OR typname IN ('char', 'varchar', 'numeric', 'timetz', 'uuid');

CREATE FUNCTION swallow() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$;
CREATE TRIGGER swallow INSTEAD OF UPDATE OR DELETE ON counted FOR EACH ROW EXECUTE FUNCTION swallow();
SELECT relname, pg_relation_is_updatable(oid, false), pg_relation_is_updatable(oid, true)
FROM pg_class WHERE relnamespace = 'public'::regnamespace;
SELECT relname, n, pg_column_is_updatable(oid, n::int2, false), pg_column_is_updatable(oid, n::int2, true)
FROM pg_class, generate_series(0, 3) n WHERE relnamespace = 'public'::regnamespace;
SELECT pg_relation_is_updatable(0, true), pg_relation_is_updatable(NULL, true), pg_column_is_updatable('shelf', NULL, true);

-- A national string is a `character` constant, so its trailing blanks do not count.
SELECT N'it''s', n'a\b\' AS backslash, N'a ' = 'a', length(N'é  '), pg_typeof(N'')::text;
SELECT N'a'
  'b';
INSERT INTO shelf (label) VALUES (N'one  '), (N'two') RETURNING label;
INSERT INTO shelf (label) SELECT lower('ONE') ON CONFLICT DO NOTHING;
INSERT INTO shelf (label) SELECT unnest(ARRAY['two', 'six']) ON CONFLICT (label) DO UPDATE SET sizes = '{1}'::int4 ARRAY RETURNING label, sizes;
INSERT INTO shelf (id) VALUES (N'7');
CREATE TABLE notes (a text DEFAULT N'x''y' CHECK (a <> N'z'));
INSERT INTO notes DEFAULT VALUES RETURNING a;
DO $$ BEGIN INSERT INTO notes VALUES (N'z'); END $$;

-- Rails compares without case only if lower() takes the column's type, directly or after a cast.
SELECT t::text, EXISTS (SELECT * FROM pg_proc WHERE proname = 'lower' AND proargtypes = ARRAY[t]::oidvector),
  EXISTS (SELECT * FROM pg_proc JOIN pg_cast ON ARRAY[casttarget]::oidvector = proargtypes WHERE proname = 'lower' AND castsource = t)
FROM unnest('{text,varchar,bpchar,integer,uuid,boolean}'::regtype[]) t;
SELECT ARRAY[1, 2]::int2vector::text, ARRAY['text'::regtype, 'int'::regtype]::oidvector::text;
SELECT 'lower(text)'::regprocedure::oid, 'now'::regproc::text, 'abs(int)'::regprocedure::oid::regproc::text;
SELECT 'abs'::regproc;
SELECT 'abs(text)'::regprocedure;
SELECT pg_get_function_arguments(p.oid), pg_get_function_result(p.oid), pg_function_is_visible(p.oid), lanname
FROM pg_proc p JOIN pg_language l ON l.oid = prolang WHERE proname IN ('concat_ws', 'generate_subscripts');
SELECT typname, proname FROM pg_type JOIN pg_proc p ON p.oid = typreceive WHERE typname IN ('_text', 'int4');
SELECT * FROM pg_get_keywords();
