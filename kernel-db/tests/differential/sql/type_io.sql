-- The type cstring, and the input and output functions of the types.
SELECT uuid_in(md5('a')::cstring), uuid_out(uuid_in(md5('a')::cstring)), pg_typeof('x'::cstring)::text;
SELECT boolout(true), textin(boolout(false)), boolin('yes'), int2in(' 12 '), int4in('-7'), int8in('9000000000'), float4in('1.5'), float8in('1e300');
SELECT int4in(NULL), int4out(NULL), numeric_in('1', 0, NULL);
SELECT int4in('x');
SELECT int2in('70000');
SELECT uuid_in('x'::text);
SELECT textin(textout('é')), namein(repeat('n', 70)::cstring), charin('abc'), byteain('\x00ff'), byteaout('\x00ff'), oidin('7'), xidin('8');
SELECT json_in('{"b":1, "a":2}'), jsonb_in('{"b":1, "a":2}'), jsonb_out('[1,2]'), inet_in('10.0.0.1/32'), inet_out('10.0.0.1/32'), cidr_in('10/8');
SELECT tidin('(1,2)'), tsvectorin('b a'), tsqueryout('a & b'), int2vectorin('1 2'), oidvectorout('1 2'), cstring_in('a'), cstring_out('b');
SELECT date_in('2024-02-29'), date_out('2024-02-29'), date_in('today') = current_date;
SELECT numeric_in('1.255', 0, -1), numeric_in('1.255', 0, (5 << 16 | 2) + 4), numeric_out(1.50);
SELECT numeric_in('1255', 0, (3 << 16 | 2) + 4);
SELECT varcharin('abc  ', 0, 7), bpcharin('a', 0, 7), bpcharout('a'::char(3)), 'a'::char(3)::cstring;
SELECT varcharin('abcd', 0, 7);
SELECT bit_in('101', 0, 3), varbit_in('101', 0, -1), bit_out(B'10');
SELECT bit_in('101', 0, 4);
SELECT time_in('01:02:03.456', 0, 1), timetz_in('01:02+03', 0, -1), timestamp_in('2024-01-01 00:00:00.5', 0, 0), interval_in('1.234 s', 0, 32767 << 16 | 1);
SELECT timestamptz_in('2024-01-01 00:00', 0, -1), timestamptz_out('2024-01-01 00:00+00'), interval_out('26 hours');
CREATE TYPE mood AS ENUM ('sad', 'fine');
SELECT array_out(ARRAY[1, NULL]), enum_out('fine'::mood), record_out(ROW(1, 'a b')), regtypein('mood')::text, regtypeout('int4'), regconfigout(regconfigin('simple'));
SELECT 'a'::cstring::text, 'a'::varchar::cstring::varchar(5), '{a,b}'::cstring[], cstring('a'::text), 'a'::cstring || 'b'::text;
SELECT 1::cstring;
SELECT '1'::cstring::int;
SELECT 'a'::cstring = 'a'::cstring;
SELECT int4out(n) FROM generate_series(1, 2) n ORDER BY 1;
SELECT length('a'::cstring);
CREATE TABLE bad (c cstring);
CREATE TABLE bad AS SELECT int4out(1) AS c;
CREATE VIEW bad AS SELECT int4out(1) AS c;
CREATE TYPE bad AS (c cstring);
CREATE FUNCTION bad(cstring) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION bad() RETURNS cstring LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';

-- Stored definitions.
CREATE TABLE doc (id int PRIMARY KEY, body text, key uuid DEFAULT uuid_in(md5('k')::cstring), digest uuid GENERATED ALWAYS AS (uuid_in(textout(md5(body)))) STORED,
    fresh uuid DEFAULT uuid_in(overlay(overlay(md5(random()::text || ':' || clock_timestamp()::text) placing '4' from 13) placing to_hex(floor(random() * (11 - 8 + 1) + 8)::int)::text from 17)::cstring));
CREATE INDEX doc_number ON doc (textin(int4out(id)));
CREATE INDEX ON doc (date_in(textout(body)));
INSERT INTO doc (id, body) SELECT n, n::text FROM generate_series(1, 20) n;
SELECT count(DISTINCT fresh), min(substr(fresh::text, 15, 1)), min(key::text), min(digest::text), sum(int4in(body::cstring)) FROM doc;
SELECT id, int4out(id) FROM doc WHERE textin(int4out(id)) = '7';
UPDATE doc SET body = boolout(true) WHERE id = 1 RETURNING body;
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'doc'::regclass AND adnum IN (3, 4) ORDER BY adnum;
SELECT pg_get_indexdef('doc_number'::regclass), regclassin('doc')::text, regclassout('doc');
SELECT typname, typtype, typcategory, typlen, typinput::text, typarray FROM pg_type WHERE oid IN ('cstring'::regtype, 'pg_lsn'::regtype) ORDER BY 1;
