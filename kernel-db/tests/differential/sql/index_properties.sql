-- The properties of indexes, and aclexplode.
CREATE TABLE t (k int PRIMARY KEY, a int, b text, c int[]);
CREATE INDEX ordered ON t (a DESC, b NULLS FIRST) INCLUDE (k);
CREATE INDEX hashed ON t USING hash (a);
CREATE INDEX inverted ON t USING gin (c);
SELECT i, n, p, pg_index_column_has_property(i::regclass, n, p) FROM unnest('{t_pkey,ordered,hashed,inverted,t}'::text[]) i, generate_series(0, 4) n, unnest('{asc,DESC,nulls_first,nulls_last,orderable,distance_orderable,returnable,search_array,search_nulls,clusterable,other}'::text[]) p ORDER BY 1, 2, 3;
SELECT i, p, pg_index_has_property(i::regclass, p) FROM unnest('{ordered,hashed,inverted,t}'::text[]) i, unnest('{clusterable,index_scan,bitmap_scan,backward_scan,asc}'::text[]) p ORDER BY 1, 2;
SELECT amname, p, pg_indexam_has_property(oid, p) FROM pg_am, unnest('{can_order,can_unique,can_multi_col,can_exclude,can_include,asc}'::text[]) p WHERE amname IN ('btree', 'hash', 'gin', 'heap') ORDER BY 1, 2;
SELECT count(*) FROM pg_class, aclexplode(relacl) WHERE relname = 't';
CREATE ROLE "odd=""role/";
GRANT SELECT ON t TO PUBLIC;
GRANT UPDATE, INSERT ON t TO "odd=""role/" WITH GRANT OPTION;
SELECT a.grantor = c.relowner, r.rolname, a.grantee = 0, a.privilege_type, a.is_grantable FROM pg_class c, aclexplode(c.relacl) a LEFT JOIN pg_roles r ON r.oid = a.grantee WHERE c.relname = 't' AND a.grantee <> c.relowner ORDER BY 4;
SELECT (aclexplode(acldefault('d', relowner))).privilege_type FROM pg_class WHERE relname = 't';
DROP TABLE t;
DROP ROLE "odd=""role/";
