-- pg_catalog, information_schema and the functions that describe objects.
CREATE SCHEMA hidden;
CREATE TYPE hidden.mood AS ENUM ('sad', 'it''s ok');
CREATE TABLE parent (id serial PRIMARY KEY, gone int, code varchar(10) NOT NULL DEFAULT 'x' UNIQUE, price numeric(8, 2) DEFAULT 0 CHECK (price >= 0 AND price * 2 + 1 < 100), mood hidden.mood DEFAULT 'sad', at timestamp(3) DEFAULT '2020-01-01', tags text[] DEFAULT '{a}', n bigint DEFAULT -1);
ALTER TABLE parent DROP COLUMN gone;
CREATE TABLE hidden."Child" (id int GENERATED ALWAYS AS IDENTITY, "user" int REFERENCES parent ON DELETE CASCADE DEFERRABLE, kind varchar(5) CHECK (kind IN ('a', 'b')), x float8 CHECK (x BETWEEN 0 AND 1.5 OR NOT x IS NULL), PRIMARY KEY (id, "user"));
CREATE INDEX by_code ON parent (lower(code), (n + 1) DESC, at NULLS FIRST) INCLUDE (price) WHERE code LIKE 'a%' AND mood <> 'sad';
CREATE INDEX by_pattern ON parent (code varchar_pattern_ops);
CREATE VIEW totals AS SELECT code, count(*) AS n, sum(price) FROM parent p LEFT JOIN hidden."Child" c ON c."user" = p.id WHERE price > 1 GROUP BY 1 HAVING count(*) > 1 ORDER BY code DESC LIMIT 3;
CREATE FUNCTION hidden.f(a int, b text DEFAULT 'x', OUT c hidden.mood) LANGUAGE sql STABLE STRICT AS $$ SELECT 'sad'::hidden.mood $$;
CREATE VIEW simple AS SELECT id, n + 1 AS next FROM parent;
CREATE FUNCTION hidden.parents() RETURNS SETOF parent LANGUAGE sql AS $$ SELECT * FROM public.parent $$;
COMMENT ON TABLE parent IS 'table';
COMMENT ON COLUMN parent.code IS 'column';
COMMENT ON INDEX by_code IS 'index';
COMMENT ON CONSTRAINT parent_pkey ON parent IS 'constraint';
COMMENT ON TYPE hidden.mood IS 'type';

-- Relations and columns.
SELECT oid::regclass::text, relname, relnamespace::regnamespace, relkind, relnatts, relchecks, relhasindex, relhastriggers, relpersistence, pg_table_is_visible(oid), tableoid::regclass FROM pg_class WHERE relnamespace::regnamespace::text IN ('public', 'hidden');
SELECT attrelid::regclass::text, attname, attnum, format_type(atttypid, atttypmod), attnotnull, atthasdef, attidentity, attisdropped, attcollation FROM pg_attribute WHERE attrelid IN ('parent'::regclass, 'hidden."Child"'::regclass, 'by_code'::regclass, 'totals'::regclass) AND attnum > 0;
SELECT adnum, pg_get_expr(adbin, adrelid), pg_get_expr(adbin, adrelid, true) FROM pg_attrdef WHERE adrelid = 'parent'::regclass;
SELECT * FROM pg_namespace WHERE false;
SELECT schemaname, tablename, hasindexes FROM pg_tables WHERE schemaname IN ('public', 'hidden');
SELECT sequencename, data_type, start_value, max_value, increment_by, cycle, last_value FROM pg_sequences;

-- Indexes and constraints.
SELECT indexrelid::regclass::text, indnatts, indnkeyatts, indisunique, indisprimary, indkey, indkey[0], indoption, pg_get_expr(indexprs, indrelid), pg_get_expr(indpred, indrelid), pg_get_indexdef(indexrelid, 0, true), pg_get_indexdef(indexrelid, 2, false) FROM pg_index WHERE indrelid = 'parent'::regclass;
SELECT indexname, indexdef FROM pg_indexes WHERE schemaname IN ('public', 'hidden');
SELECT opcname, opcdefault FROM pg_index JOIN pg_opclass o ON o.oid = indclass[0] WHERE indrelid = 'parent'::regclass;
SELECT conname, contype, condeferrable, conindid::regclass::text, confrelid::regclass::text, confdeltype, conkey, confkey, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) FROM pg_constraint WHERE conrelid IN ('parent'::regclass, 'hidden."Child"'::regclass);

-- Views, functions and types.
SELECT pg_get_viewdef('totals'), pg_get_viewdef('totals'::regclass, true);
SELECT oid::regproc, oid::regprocedure, provolatile, proisstrict, pronargs, pronargdefaults, proargnames, proargmodes, proargtypes, pg_get_function_arguments(oid), pg_get_function_result(oid), pg_get_functiondef(oid), pg_function_is_visible(oid) FROM pg_proc WHERE pronamespace = 'hidden'::regnamespace;
SELECT typname, typtype, typcategory, typlen, typinput, typelem::regtype, typarray::regtype, pg_type_is_visible(oid) FROM pg_type WHERE typname IN ('mood', '_mood', 'int4', '_int4', 'jsonb', 'numeric');
SELECT enumlabel, enumsortorder FROM pg_enum WHERE enumtypid = 'hidden.mood'::regtype;
SELECT format_type(1042, NULL), format_type(1042, -1), format_type(1015, 14), format_type(0, NULL), format_type(99999999, NULL), format_type(NULL, 1);

-- Comments and dependencies.
SELECT obj_description('parent'::regclass, 'pg_class'), obj_description('by_code'::regclass), col_description('parent'::regclass, 3), col_description('parent'::regclass, 2), obj_description('hidden.mood'::regtype, 'pg_type'), obj_description('parent'::regclass, 'pg_proc');
SELECT classoid::regclass::text, objsubid, description FROM pg_description WHERE description IN ('table', 'column', 'index', 'constraint', 'type');
SELECT objid::regclass::text, refobjid::regclass::text, refobjsubid, deptype FROM pg_depend JOIN pg_sequence ON seqrelid = objid WHERE refclassid = 'pg_class'::regclass;
SELECT pg_get_serial_sequence('parent', 'id'), pg_get_serial_sequence('hidden."Child"', 'id'), pg_get_serial_sequence('parent', 'code');
SELECT pg_get_serial_sequence('parent', 'gone');

-- Names to oids.
SELECT to_regclass('PARENT'), to_regclass('"Child"'), to_regclass('hidden."Child"'), to_regclass('none.t'), to_regtype('int[]'), to_regtype('varchar(3)'), to_regtype('mood'), to_regnamespace('hidden'), to_regproc('hidden.f'), to_regprocedure('hidden.f(int, text)'), to_regprocedure('hidden.f()');
SELECT name::regclass, 0::regclass, 99999999::regclass FROM (VALUES ('public.parent')) v(name);
SELECT 'none'::regclass;
SELECT 'none.t'::regclass;
SELECT 'a b'::regclass;
SELECT 'nothing'::regtype;
SELECT 'none'::regproc;
SELECT 'none'::regnamespace;
SELECT pg_get_indexdef(1), pg_get_constraintdef(1), pg_get_viewdef(1::oid), pg_get_functiondef(1), pg_table_is_visible(1), pg_relation_size(1);

-- Privileges.
SELECT has_table_privilege('parent', 'select, INSERT with grant option'), has_table_privilege(current_user, 'parent'::regclass, 'delete'), has_column_privilege('parent', 'code', 'update'), has_schema_privilege('hidden', 'usage'), has_function_privilege('hidden.f(int, text)', 'execute');
SELECT has_table_privilege('none', 'select');
SELECT has_table_privilege('parent', 'execute');

-- information_schema
SELECT table_schema, table_name, table_type FROM information_schema.tables WHERE table_schema IN ('public', 'hidden');
SELECT table_name, column_name, ordinal_position, column_default, is_nullable, data_type, character_maximum_length, character_octet_length, numeric_precision, numeric_precision_radix, numeric_scale, datetime_precision, udt_schema, udt_name, is_identity, identity_generation, identity_start, is_generated FROM information_schema.columns WHERE table_schema IN ('public', 'hidden');
SELECT constraint_name, table_name, constraint_type, is_deferrable, nulls_distinct FROM information_schema.table_constraints WHERE table_schema IN ('public', 'hidden') AND constraint_name NOT LIKE '%not_null';
SELECT table_name, is_updatable, is_insertable_into FROM information_schema.views WHERE table_schema = 'public';
SELECT column_name, is_updatable FROM information_schema.columns WHERE table_name = 'simple';
SELECT check_clause FROM information_schema.check_constraints WHERE constraint_schema IN ('public', 'hidden');
SELECT constraint_name, column_name, ordinal_position, position_in_unique_constraint FROM information_schema.key_column_usage WHERE table_schema IN ('public', 'hidden');
SELECT constraint_name, table_name, column_name FROM information_schema.constraint_column_usage WHERE table_schema IN ('public', 'hidden');
SELECT constraint_name, unique_constraint_schema, unique_constraint_name, match_option, update_rule, delete_rule FROM information_schema.referential_constraints;
SELECT sequence_name, data_type, numeric_precision, maximum_value, cycle_option FROM information_schema.sequences;
SELECT routine_name, data_type, type_udt_name, routine_body, is_null_call FROM information_schema.routines WHERE routine_schema = 'hidden' AND routine_name = 'f';
SELECT parameter_name, parameter_mode, data_type, parameter_default FROM information_schema.parameters WHERE specific_schema = 'hidden';

-- Sizes.
SELECT pg_relation_size('parent'), pg_total_relation_size('parent') > 0, pg_relation_size('totals');
INSERT INTO parent (id, code) SELECT n, n::text FROM generate_series(1, 500) n;
SELECT pg_relation_size('parent') > 10000, pg_total_relation_size('parent') = pg_table_size('parent') + pg_indexes_size('parent'), pg_relation_size('parent_pkey') > 5000, pg_database_size(current_database()) > pg_total_relation_size('parent');
SELECT pg_database_size('none');
SELECT pg_cancel_backend(2100000000);

-- A cached plan sees later DDL, and a DO block sees its own.
SELECT count(*), to_regclass('late') FROM pg_class WHERE relname = 'late';
DO $$ BEGIN CREATE TABLE late (k int); ASSERT EXISTS (SELECT 1 FROM information_schema.columns WHERE table_name = 'late'); END $$;
SELECT count(*), to_regclass('late') FROM pg_class WHERE relname = 'late';

SELECT setting, unit, vartype FROM pg_settings WHERE name = 'lock_timeout';
SELECT abbrev, utc_offset, is_dst FROM pg_timezone_names WHERE name = 'Asia/Kolkata';
DROP SCHEMA hidden CASCADE;
