-- What code generators and drivers ask about types.
CREATE TYPE mood AS ENUM ('calm');
CREATE DOMAIN code AS varchar(4) NOT NULL;
CREATE TYPE address AS (street varchar(50), zip code, gone int, moods mood[], weight numeric(8, 2), since timestamp(3));
ALTER TYPE address DROP ATTRIBUTE gone;
SELECT '_mood'::text::regtype::text, 'public._address'::regtype::text, to_regtype('_missing'), to_regtype('__mood');
SELECT udt_name::text, attribute_name::text, ordinal_position::int, is_nullable::text, data_type::text, character_maximum_length::int, character_octet_length::int, numeric_precision::int, numeric_scale::int, datetime_precision::int, attribute_udt_schema::text, attribute_udt_name::text FROM information_schema.attributes ORDER BY 3;
SELECT information_schema._pg_char_max_length(t, m), information_schema._pg_char_octet_length(t, m), information_schema._pg_numeric_precision(t, m), information_schema._pg_numeric_precision_radix(t, m), information_schema._pg_numeric_scale(t, m), information_schema._pg_datetime_precision(t, m) FROM (VALUES (1043::oid, 54), (1043, -1), (25, -1), (1560, 3), (1700, 524294), (1700, -1), (21, -1), (701, -1), (1114, -1), (1184, 2), (1082, -1), (1186, -1), (16, -1), (0, 1), (23, NULL)) v (t, m);
CREATE FUNCTION greet(a int, b mood[], c text) RETURNS int LANGUAGE sql AS 'SELECT 1';
SELECT oidvectortypes(proargtypes), nameconcatoid(proname, oid) = (SELECT specific_name FROM information_schema.routines WHERE routine_name = 'greet') FROM pg_proc WHERE proname = 'greet';
SELECT oidvectortypes(''), oidvectortypes('0 23 1'), nameconcatoid('f', 12), nameconcatoid(repeat('é', 31)::name, 1234);
CREATE TABLE box (width int, "Height" int, depth int, area int GENERATED ALWAYS AS (box.width * abs("Height") + width) STORED);
SELECT table_name::text, column_name::text, dependent_column::text FROM information_schema.column_column_usage ORDER BY 2;
SELECT count(*) FROM pg_class c WHERE relkind IN ('r', 'v') AND NOT EXISTS (SELECT FROM pg_type t WHERE t.oid = c.reltype AND t.typrelid = c.oid AND t.typnamespace = c.relnamespace);
SELECT typname::text, typtype, typcategory, typlen, typinput::text, format_type(oid, NULL), pg_type_is_visible(oid) FROM pg_type WHERE oid IN ('pg_class'::regtype, 'information_schema.columns'::regtype) ORDER BY 1;
