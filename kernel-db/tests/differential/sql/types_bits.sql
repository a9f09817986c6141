-- bit and bit varying.

SELECT B'101', b'', X'1f', bit '101', '101'::bit, '1'::bit(3), 'x1F'::varbit(5), 'b10'::bit varying, '101'::"bit", pg_typeof(B'1'), pg_typeof(B'1' || '0');
SELECT B'12';
SELECT X'g';
SELECT 5::bit(8), 5::bit, (-2)::bit(70), 260::int8::bit(4), NULL::int::bit(2), B'101'::int, X'ffffffff'::int, X'ffffffff'::int8, ('x' || md5('a'))::bit(64)::bigint, 7::bit(8) & B'00000101';
SELECT X'1ffffffff'::int;
SELECT 5::varbit;
SELECT B'1'::varbit::int;
SELECT B'1'::bool;
SELECT B'1' = 1;
SELECT B'1' & B'10';
CREATE TABLE b (k varbit(12) PRIMARY KEY, f bit(3) UNIQUE DEFAULT B'111', one bit DEFAULT '0', many bit(2)[]);
CREATE TABLE child (k varbit REFERENCES b);
INSERT INTO b (k, f, many) VALUES ('', '000', '{01,NULL}'), ('0', '001', NULL), ('00', '011', '{}'), ('1', NULL, NULL), ('1000000', '101', NULL), (X'80', '110', NULL), (B'100000011', DEFAULT, ARRAY[B'11']);
INSERT INTO b VALUES ('11', '01');
INSERT INTO b VALUES (X'ffff', '010');
INSERT INTO b VALUES ('11', 2);
INSERT INTO b VALUES ('11', '010', '1', '{1}');
INSERT INTO b VALUES ('00', '010');
INSERT INTO child VALUES ('00'), (NULL);
INSERT INTO child VALUES ('000');
SELECT *, to_json(b) FROM b ORDER BY k;
SELECT k FROM b WHERE k = B'00';
SELECT k FROM b WHERE k > '0' AND f IN ('011', B'110', '1');
SELECT k FROM b WHERE f = '0110';
SELECT ~k, k << 2, k >> 1, k << -1, k >> 99, k || f, f || k, f || 'a'::text, f & '110', f | B'100', f # f, k < f, f::int::bit(2), k::text, k::bit(2), coalesce(f, k) FROM b;
SELECT length(k), bit_length(k), octet_length(k), bit_count(k), position(B'01' IN k), position(B'' IN k), substring(k FROM 0 FOR 3), substring(k FROM 8), overlay(k PLACING '11' FROM 2), overlay(k PLACING f FROM 1 FOR 0), get_bit(f, 0), set_bit(f, 2, 0) FROM b;
SELECT bit_and(f), bit_or(f), bit_xor(f), bit_or(f) FILTER (WHERE false) FROM b;
SELECT bit_or(k) FROM b;
SELECT max(f) FROM b;
SELECT get_bit(B'1', 1);
SELECT set_bit(B'1', 0, 2);
SELECT substring(B'1' FROM 1 FOR -1);
SELECT overlay(B'1' PLACING B'1' FROM 0);
CREATE FUNCTION flip(v bit) RETURNS bit LANGUAGE plpgsql AS $$ DECLARE w bit varying(4) := X'f'; BEGIN RETURN v # w # b'0001'; END $$;
CREATE VIEW flipped AS SELECT flip(f || B'1') & X'7' AS v FROM b;
SELECT * FROM flipped;
DROP VIEW flipped;
ALTER TABLE b ALTER f TYPE bit(4);
SELECT column_name, data_type, character_maximum_length, column_default FROM information_schema.columns WHERE table_name = 'b';
SELECT format_type(atttypid, atttypmod), atttypmod FROM pg_attribute WHERE attrelid = 'b'::regclass AND attnum > 0;
-- differs: a bit string has at most 1,048,576 bits
SELECT length(1::bit(2000000));

SELECT set_byte(int8send(258), 6, (b'0111' || get_byte(int4send(9), 3)::bit(4))::bit(8)::int), uuid_send(md5('')::uuid), varbit_send(B'101'), inet_send('::1'), float8send(1), textsend(NULL);
