-- Composite types, and the row types of tables.
CREATE TYPE mood AS ENUM ('low', 'high');
CREATE TYPE pair AS (n int, label varchar(5));
CREATE TYPE parcel AS (head pair, rest pair[], how mood, raw bytea, price numeric(5, 1));
CREATE TYPE single AS (n int);
CREATE TYPE nothing AS ();
CREATE TYPE pair AS (n int);
CREATE TYPE twice AS (n int, n int);
CREATE TYPE loose AS (r record);
CREATE TABLE pair (n int);
SELECT * FROM pair;
SELECT '(1,a)'::pair, '(,)'::pair, ' (1,"")  '::pair, '(2,"a""\\,")'::pair, '( 3 , x )'::pair, '()'::single, '()'::nothing;
SELECT '1,a'::pair;
SELECT '(1)'::pair;
SELECT '(1,a,b)'::pair;
SELECT '(1,a) x'::pair;
SELECT '(1,"a)'::pair;
SELECT '(x,a)'::pair;
SELECT '(1,abcdefg)'::pair;
SELECT ROW(1.6, 'abcdefg')::pair, (2, NULL)::pair, NULL::pair;
SELECT ROW(1)::pair;
SELECT 1::pair;
SELECT '(1,a)'::pair::single;
SELECT pg_typeof('(1,a)'::pair), pg_typeof(ARRAY['(1,a)'::pair]), 'pair[]'::regtype;
SELECT ('(1,a)'::pair).*, (NULL::pair).n;
SELECT ('(1,a)'::pair).other;
CREATE TABLE shelf (id int PRIMARY KEY, p pair, q parcel);
CREATE INDEX ON shelf (p);
CREATE INDEX ON shelf (((p).label));
INSERT INTO shelf VALUES (1, (1, 'a'), ROW((2, 'b'), ARRAY[(3, 'c')::pair, NULL], 'low', '\x00', 1.26)), (2, '(,)', NULL), (3, NULL, '(,{},high,,)'), (4, (1, NULL), NULL);
INSERT INTO shelf VALUES (5, (1, 'abcdefg'));
INSERT INTO shelf SELECT 5, ROW(id, 'e')::pair FROM shelf WHERE id = 4;
SELECT * FROM shelf ORDER BY p, id;
SELECT id, p IS NULL, p IS NOT NULL, p IS DISTINCT FROM NULL FROM shelf;
SELECT id FROM shelf WHERE p IS NULL;
SELECT id FROM shelf WHERE p = '(1,a)'::pair OR p > (3, 'z')::pair;
SELECT id FROM shelf WHERE p = ANY (ARRAY[(1, NULL), (4, 'e')]::pair[]);
SELECT id FROM shelf WHERE (p).label = 'a';
SELECT (q).head.label, ((q).rest[1]).n, (q).rest[1].label, (s.q).how FROM shelf s;
SELECT p, count(*) FROM shelf GROUP BY p;
SELECT a.id, b.id FROM shelf a JOIN shelf b ON a.p = b.p;
SELECT to_jsonb(q), row_to_json(p)::text, to_json(s)::text FROM shelf s;
SELECT jsonb_agg(p ORDER BY id), array_agg(p ORDER BY id) FROM shelf;
SELECT u.*, u.n FROM shelf, unnest((q).rest) WITH ORDINALITY u;
SELECT unnest((q).rest), (unnest((q).rest)).label FROM shelf;
SELECT * FROM unnest(ARRAY[ROW(1)::single]);
SELECT u FROM unnest(ARRAY[ROW(1)::single]) u;
SELECT coalesce(p, (0, 'none')::pair) FROM shelf UNION SELECT (7, 'x')::pair;
UPDATE shelf SET p.n = 8, p.label = 'new', q.head.n = id WHERE id IN (1, 3) RETURNING *;
UPDATE shelf SET p.label = 'abcdefg';
UPDATE shelf SET p.other = 1;
UPDATE shelf SET p = NULL, p.n = 1;
CREATE TABLE keyed (p pair PRIMARY KEY, list pair[] UNIQUE);
CREATE TABLE pointer (p pair REFERENCES keyed ON DELETE CASCADE);
INSERT INTO keyed SELECT (g, 'k')::pair, ARRAY[(g, NULL)::pair] FROM generate_series(1, 9) g;
INSERT INTO keyed VALUES ('(1,k)');
INSERT INTO keyed VALUES ('(0,k)', '{"(1,)"}');
INSERT INTO pointer VALUES ('(2,k)'), ('(3,k)');
INSERT INTO pointer VALUES ('(2,x)');
DELETE FROM keyed WHERE p = (2, 'k')::pair;
SELECT * FROM pointer JOIN keyed USING (p);

-- JSON
SELECT * FROM jsonb_populate_record(NULL::parcel, '{"head": {"n": 1}, "rest": [{"label": "x"}, null, "(2,y)"], "how": "low", "price": 1.26, "more": 1}');
SELECT json_populate_record((1, 'a')::pair, '{"label": null}'), json_populate_record((1, 'a')::pair, NULL);
SELECT * FROM json_populate_recordset((0, 'a')::pair, '[{"n": 1}, {"label": "b"}]');
SELECT * FROM json_populate_record(NULL::pair, '[]');
SELECT * FROM json_populate_record(NULL::pair, '{"label": "abcdefg"}');
SELECT * FROM json_to_record('{"p": {"n": 1}}') AS x (p pair);

-- Functions
CREATE FUNCTION swap(p pair) RETURNS pair LANGUAGE sql AS $$ SELECT -p.n, upper($1.label) $$;
CREATE FUNCTION whole(n int) RETURNS pair LANGUAGE sql AS $$ SELECT (n, 'w')::pair $$;
CREATE FUNCTION singles() RETURNS SETOF single LANGUAGE sql AS $$ VALUES (1), (2) $$;
CREATE FUNCTION one_single() RETURNS single LANGUAGE sql AS $$ SELECT 1 $$;
SELECT swap(p), (swap(p)).n, whole(id), pg_typeof(swap(p)) FROM shelf;
SELECT * FROM swap((1, 'a')), whole(2) w, singles() s, one_single() o;
SELECT singles(), one_single();
CREATE FUNCTION walk(list pair[]) RETURNS SETOF pair LANGUAGE plpgsql AS $$
DECLARE p pair := (0, 'z'); q parcel; r record; a int; b text;
BEGIN
  RETURN NEXT p;
  FOREACH p IN ARRAY list LOOP p.n := p.n + 1; RETURN NEXT p; END LOOP;
  FOREACH a, b IN ARRAY list LOOP RETURN NEXT (a, b)::pair; END LOOP;
  SELECT 5, 'five' INTO p;
  q.head := p;
  q.head.n := 6;
  q.rest[1] := p;
  RETURN NEXT q.head;
  r := (q.rest)[1];
  RETURN NEXT r;
  EXECUTE 'SELECT ($1).n * 2' INTO p.n USING p;
  RETURN QUERY SELECT p.*;
  FOR p IN SELECT * FROM unnest(list) LOOP RETURN NEXT p; END LOOP;
END $$;
SELECT * FROM walk(ARRAY[(1, 'a'), (2, 'b')]::pair[]);
SELECT walk('{}');

-- Row types of tables
CREATE TABLE job (id int PRIMARY KEY, name text);
INSERT INTO job VALUES (1, 'one'), (2, 'two');
CREATE FUNCTION take(wanted int) RETURNS job LANGUAGE plpgsql AS $$
DECLARE found_job job; BEGIN SELECT * INTO found_job FROM job WHERE id = wanted; RETURN found_job; END $$;
CREATE FUNCTION add(OUT response job, OUT problem text) RETURNS record LANGUAGE plpgsql AS $$
BEGIN INSERT INTO job VALUES (3, 'three') RETURNING * INTO response;
EXCEPTION WHEN unique_violation THEN GET STACKED DIAGNOSTICS problem = PG_EXCEPTION_DETAIL; END $$;
CREATE FUNCTION title(j job) RETURNS text LANGUAGE sql AS $$ SELECT j.name $$;
CREATE FUNCTION title(s shelf) RETURNS text LANGUAGE sql AS $$ SELECT 'shelf' $$;
CREATE FUNCTION jobs() RETURNS TABLE (j job, n int) LANGUAGE plpgsql AS $$ BEGIN RETURN QUERY SELECT x, 1 FROM job x; END $$;
SELECT take(1), take(9), (take(2)).name, pg_typeof(take(1));
SELECT * FROM take(1) UNION ALL SELECT * FROM take(9);
SELECT (add.response).*, add.problem FROM add();
SELECT (add.response).*, add.problem FROM add();
SELECT title(j), title(j.*), title(take(id)), pg_typeof(j), (j::text::job).*, ROW(j.*, 1) FROM job j;
SELECT (j).name, to_jsonb(j) FROM jobs();
SELECT (x.j).name FROM (SELECT j FROM job j) x;
SELECT (array_agg(j ORDER BY id))[1].name FROM job j;
SELECT u.name FROM (SELECT array_agg(j) AS list FROM job j) x, unnest(list) u;
CREATE TABLE copied AS SELECT j::job FROM job j;
SELECT (j).* FROM copied;
DROP TABLE copied;
CREATE TABLE archive (old job, list job[]);
INSERT INTO archive SELECT j, (SELECT array_agg(k ORDER BY id) FROM job k) FROM job j;
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO archive VALUES (OLD); NEW := jsonb_populate_record(NEW, '{"name": "set"}'); RETURN NEW; END $$;
CREATE TRIGGER keep BEFORE UPDATE ON job FOR EACH ROW EXECUTE FUNCTION keep();
UPDATE job SET name = 'x' WHERE id = 1 RETURNING *;
ALTER TABLE job ADD weight int;
ALTER TABLE job RENAME name TO caption;
SELECT to_jsonb(old), list FROM archive;
SELECT * FROM take(1);
ALTER TABLE job ALTER weight TYPE text;
ALTER TABLE job ADD again archive;
DROP TYPE job;
DROP TABLE job;
DROP TABLE job CASCADE;
SELECT take(1);

-- Changes of a type
ALTER TYPE pair ADD ATTRIBUTE extra bool;
ALTER TYPE pair RENAME ATTRIBUTE n TO number;
ALTER TYPE mood RENAME VALUE 'low' TO 'calm';
ALTER TYPE parcel DROP ATTRIBUTE raw, DROP ATTRIBUTE IF EXISTS other, ADD ATTRIBUTE raw int;
SELECT id, p, to_jsonb(q) FROM shelf;
SELECT * FROM pointer JOIN keyed USING (p) WHERE p = (3, 'k', NULL)::pair;
ALTER TYPE pair ALTER ATTRIBUTE number TYPE bigint;
ALTER TYPE single ALTER ATTRIBUTE n SET DATA TYPE text;
SELECT * FROM singles();
ALTER TYPE pair ADD ATTRIBUTE around parcel[];
ALTER TYPE pair ADD ATTRIBUTE label text;
CREATE VIEW numbers AS SELECT (p).number, NULL::single AS s FROM shelf;
ALTER TYPE single RENAME TO lone;
SELECT * FROM numbers;
COMMENT ON TYPE pair IS 'two';
COMMENT ON COLUMN pair.label IS 'short';
SELECT typname, typtype, typcategory, relkind, obj_description(t.oid, 'pg_type'), col_description(c.oid, 2)
FROM pg_type t JOIN pg_class c ON c.oid = typrelid AND reltype = t.oid WHERE typname IN ('pair', 'shelf', 'numbers');
SELECT attnum, attname, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'parcel'::regclass AND NOT attisdropped;
SELECT pg_get_function_arguments('walk'::regproc), pg_get_function_result('walk'::regproc);
DROP TYPE mood;
DROP TYPE mood CASCADE;
SELECT q FROM shelf;
DROP TYPE pair;
DROP TYPE IF EXISTS other, pair CASCADE;
SELECT * FROM shelf;

-- A field keeps its name when a column of that name is renamed, and is assigned through a view.
CREATE TYPE span AS (low int, high int);
CREATE TABLE spans (low int, s span CHECK ((s).low > 0));
ALTER TABLE spans RENAME low TO high;
INSERT INTO spans VALUES (1, '(0,5)');
INSERT INTO spans VALUES (1, '(5,0)');
CREATE VIEW all_spans AS SELECT high, s AS own FROM spans;
UPDATE all_spans SET own.high = 9;
SELECT high, s::text FROM spans;
