-- What tools ask about the table "orders". Each comment starts a query.

-- one table's columns
SELECT attname, atttypid FROM pg_attribute WHERE attrelid = 'orders'::regclass AND attnum > 0

-- the same, by a subquery
SELECT attname FROM pg_attribute
WHERE attrelid = (SELECT oid FROM pg_class WHERE relname = 'orders' AND pg_table_is_visible(oid))

-- the standard's columns
SELECT column_name, data_type, column_default, is_identity FROM information_schema.columns
WHERE table_schema = 'public' AND table_name = 'orders' ORDER BY ordinal_position

-- the standard's primary key
SELECT kcu.column_name FROM information_schema.table_constraints tc
JOIN information_schema.key_column_usage kcu
  ON kcu.constraint_name = tc.constraint_name AND kcu.table_name = tc.table_name
WHERE tc.table_name = 'orders' AND tc.constraint_type = 'PRIMARY KEY'

-- the services' functions
SELECT proname::text, (SELECT nspname::text FROM pg_namespace n WHERE n.oid = pronamespace),
  pg_function_is_visible(oid)
FROM pg_proc WHERE proname::text = ANY ('{touch,lower,missing}'::text[])

-- psql finds the table
SELECT c.oid, n.nspname, c.relname FROM pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE c.relname OPERATOR(pg_catalog.~) '^(orders)$' COLLATE pg_catalog.default
  AND pg_catalog.pg_table_is_visible(c.oid)
ORDER BY 2, 3

-- psql's properties
SELECT c.relchecks, c.relkind, c.relhasindex, c.relhastriggers, am.amname FROM pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_class tc ON (c.reltoastrelid = tc.oid)
LEFT JOIN pg_catalog.pg_am am ON (c.relam = am.oid)
WHERE c.oid = ':oid'

-- psql's columns
SELECT a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod),
  (SELECT pg_catalog.pg_get_expr(d.adbin, d.adrelid, true) FROM pg_catalog.pg_attrdef d
   WHERE d.adrelid = a.attrelid AND d.adnum = a.attnum AND a.atthasdef),
  a.attnotnull,
  (SELECT c.collname FROM pg_catalog.pg_collation c, pg_catalog.pg_type t
   WHERE c.oid = a.attcollation AND t.oid = a.atttypid AND a.attcollation <> t.typcollation),
  a.attidentity, a.attgenerated
FROM pg_catalog.pg_attribute a
WHERE a.attrelid = ':oid' AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum

-- psql's indexes
SELECT c2.relname, i.indisprimary, pg_catalog.pg_get_indexdef(i.indexrelid, 0, true),
  pg_catalog.pg_get_constraintdef(con.oid, true), contype, c2.reltablespace
FROM pg_catalog.pg_class c, pg_catalog.pg_class c2, pg_catalog.pg_index i
LEFT JOIN pg_catalog.pg_constraint con
  ON (conrelid = i.indrelid AND conindid = i.indexrelid AND contype IN ('p','u','x'))
WHERE c.oid = ':oid' AND c.oid = i.indrelid AND i.indexrelid = c2.oid
ORDER BY i.indisprimary DESC, c2.relname

-- psql's references to the table
SELECT conname, conrelid::pg_catalog.regclass AS ontable,
  pg_catalog.pg_get_constraintdef(oid, true) AS condef
FROM pg_catalog.pg_constraint c
WHERE confrelid IN (SELECT pg_catalog.pg_partition_ancestors(':oid')
                    UNION ALL VALUES (':oid'::pg_catalog.regclass))
  AND contype = 'f' AND conparentid = 0
ORDER BY conname

-- psql's triggers
SELECT t.tgname, pg_catalog.pg_get_triggerdef(t.oid, true), t.tgenabled, t.tgisinternal
FROM pg_catalog.pg_trigger t WHERE t.tgrelid = ':oid' ORDER BY 1

-- psql's parents, counted
SELECT count(c.oid::pg_catalog.regclass) FROM pg_catalog.pg_class c, pg_catalog.pg_inherits i
WHERE c.oid = i.inhparent AND i.inhrelid = ':oid' AND c.relkind != 'p' AND c.relkind != 'I'

-- Django's columns
SELECT a.attname AS column_name, NOT (a.attnotnull OR (t.typtype = 'd' AND t.typnotnull)),
  pg_get_expr(ad.adbin, ad.adrelid), CASE WHEN collname = 'default' THEN NULL ELSE collname END,
  a.attidentity != '' AS is_autofield, col_description(a.attrelid, a.attnum)
FROM pg_attribute a
LEFT JOIN pg_attrdef ad ON a.attrelid = ad.adrelid AND a.attnum = ad.adnum
LEFT JOIN pg_collation co ON a.attcollation = co.oid
JOIN pg_type t ON a.atttypid = t.oid
JOIN pg_class c ON a.attrelid = c.oid
JOIN pg_namespace n ON c.relnamespace = n.oid
WHERE c.relkind IN ('f', 'm', 'p', 'r', 'v') AND c.relname = 'orders'
  AND n.nspname NOT IN ('pg_catalog', 'pg_toast') AND pg_catalog.pg_table_is_visible(c.oid)

-- Django's sequences
SELECT s.relname AS sequence_name, a.attname AS colname FROM pg_class s
JOIN pg_depend d ON d.objid = s.oid
  AND d.classid = 'pg_class'::regclass AND d.refclassid = 'pg_class'::regclass
JOIN pg_attribute a ON d.refobjid = a.attrelid AND d.refobjsubid = a.attnum
JOIN pg_class tbl ON tbl.oid = d.refobjid AND tbl.relname = 'orders'
  AND pg_catalog.pg_table_is_visible(tbl.oid)
WHERE s.relkind = 'S'

-- Django's constraints
SELECT c.conname,
  array(SELECT attname FROM unnest(c.conkey) WITH ORDINALITY cols(colid, arridx)
        JOIN pg_attribute AS ca ON cols.colid = ca.attnum
        WHERE ca.attrelid = c.conrelid ORDER BY cols.arridx),
  c.contype,
  (SELECT fkc.relname || '.' || fka.attname FROM pg_attribute AS fka
   JOIN pg_class AS fkc ON fka.attrelid = fkc.oid
   WHERE fka.attrelid = c.confrelid AND fka.attnum = c.confkey[1]),
  cl.reloptions
FROM pg_constraint AS c JOIN pg_class AS cl ON c.conrelid = cl.oid
WHERE cl.relname = 'orders' AND pg_catalog.pg_table_is_visible(cl.oid)

-- Django's indexes
SELECT indexname, array_agg(attname ORDER BY arridx), indisunique, indisprimary, amname
FROM (
  SELECT c2.relname as indexname, idx.*, attr.attname, am.amname
  FROM (
    SELECT * FROM pg_index i, unnest(i.indkey, i.indoption) WITH ORDINALITY koi(key, option, arridx)
  ) idx
  LEFT JOIN pg_class c ON idx.indrelid = c.oid
  LEFT JOIN pg_class c2 ON idx.indexrelid = c2.oid
  LEFT JOIN pg_am am ON c2.relam = am.oid
  LEFT JOIN pg_attribute attr ON attr.attrelid = c.oid AND attr.attnum = idx.key
  WHERE c.relname = 'orders' AND pg_catalog.pg_table_is_visible(c.oid)
) s2
GROUP BY indexname, indisunique, indisprimary, amname

-- Django's relations
SELECT a1.attname, c2.relname, a2.attname FROM pg_constraint con
LEFT JOIN pg_class c1 ON con.conrelid = c1.oid
LEFT JOIN pg_class c2 ON con.confrelid = c2.oid
LEFT JOIN pg_attribute a1 ON c1.oid = a1.attrelid AND a1.attnum = con.conkey[1]
LEFT JOIN pg_attribute a2 ON c2.oid = a2.attrelid AND a2.attnum = con.confkey[1]
WHERE c1.relname = 'orders' AND con.contype = 'f' AND c1.relnamespace = c2.relnamespace
  AND pg_catalog.pg_table_is_visible(c1.oid)

-- SQLAlchemy's columns
SELECT pg_attribute.attname, format_type(pg_attribute.atttypid, pg_attribute.atttypmod),
  (SELECT pg_get_expr(pg_attrdef.adbin, pg_attrdef.adrelid) FROM pg_attrdef
   WHERE pg_attrdef.adrelid = pg_attribute.attrelid AND pg_attrdef.adnum = pg_attribute.attnum
     AND pg_attribute.atthasdef),
  pg_class.relname, pg_description.description,
  (SELECT pg_sequence.seqstart FROM pg_sequence
   WHERE pg_attribute.attidentity != '' AND pg_sequence.seqrelid = CAST(CAST(pg_get_serial_sequence(
     CAST(CAST(pg_attribute.attrelid AS REGCLASS) AS TEXT), pg_attribute.attname) AS REGCLASS) AS OID))
FROM pg_class
LEFT OUTER JOIN pg_attribute ON pg_class.oid = pg_attribute.attrelid AND pg_attribute.attnum > 0
  AND NOT pg_attribute.attisdropped
LEFT OUTER JOIN pg_description ON pg_description.objoid = pg_attribute.attrelid
  AND pg_description.objsubid = pg_attribute.attnum
JOIN pg_namespace ON pg_namespace.oid = pg_class.relnamespace
WHERE pg_class.relkind = ANY (ARRAY['r', 'p', 'f', 'v', 'm']) AND pg_table_is_visible(pg_class.oid)
  AND pg_namespace.nspname != 'pg_catalog' AND pg_class.relname IN ('orders'::VARCHAR)
ORDER BY pg_class.relname, pg_attribute.attnum

-- SQLAlchemy's primary key
SELECT attr.conrelid, array_agg(CAST(attr.attname AS TEXT) ORDER BY attr.ord), attr.conname
FROM (
  SELECT con.conrelid, con.conname, con.ord, pg_attribute.attname FROM pg_attribute
  JOIN (
    SELECT pg_constraint.conrelid, pg_constraint.conname, unnest(pg_constraint.conkey) AS attnum,
      generate_subscripts(pg_constraint.conkey, 1) AS ord, pg_description.description
    FROM pg_constraint LEFT OUTER JOIN pg_description ON pg_description.objoid = pg_constraint.oid
    WHERE pg_constraint.contype = 'p' AND pg_constraint.conrelid IN (:oid)
  ) AS con ON pg_attribute.attnum = con.attnum AND pg_attribute.attrelid = con.conrelid
  WHERE con.conrelid IN (:oid)
) AS attr
GROUP BY attr.conrelid, attr.conname

-- pgjdbc's columns
SELECT * FROM (
  SELECT n.nspname, c.relname, a.attname, a.atttypid, t.typtypmod,
    row_number() OVER (PARTITION BY a.attrelid ORDER BY a.attnum) AS attnum,
    pg_catalog.pg_get_expr(def.adbin, def.adrelid) AS adsrc, dsc.description
  FROM pg_catalog.pg_namespace n
  JOIN pg_catalog.pg_class c ON (c.relnamespace = n.oid)
  JOIN pg_catalog.pg_attribute a ON (a.attrelid = c.oid)
  JOIN pg_catalog.pg_type t ON (a.atttypid = t.oid)
  LEFT JOIN pg_catalog.pg_attrdef def ON (a.attrelid = def.adrelid AND a.attnum = def.adnum)
  LEFT JOIN pg_catalog.pg_description dsc ON (c.oid = dsc.objoid AND a.attnum = dsc.objsubid)
  LEFT JOIN pg_catalog.pg_class dc ON (dc.oid = dsc.classoid AND dc.relname = 'pg_class')
  LEFT JOIN pg_catalog.pg_namespace dn ON (dc.relnamespace = dn.oid AND dn.nspname = 'pg_catalog')
  WHERE c.relkind in ('r','p','v','f','m') and a.attnum > 0 AND NOT a.attisdropped
    AND n.nspname LIKE 'public' AND c.relname LIKE 'orders'
) c WHERE true AND attname LIKE '%' ORDER BY nspname, c.relname, attnum

-- pgjdbc's tables, with a wildcard
SELECT n.nspname, c.relname, d.description FROM pg_catalog.pg_namespace n, pg_catalog.pg_class c
LEFT JOIN pg_catalog.pg_description d
  ON (c.oid = d.objoid AND d.objsubid = 0 and d.classoid = 'pg_class'::regclass)
WHERE c.relnamespace = n.oid AND n.nspname LIKE 'public' AND c.relname LIKE 'ord_rs'

-- pgjdbc's foreign keys
SELECT pkc.relname, pka.attname, fka.attname, con.conname, pkic.relname
FROM pg_catalog.pg_namespace pkn, pg_catalog.pg_class pkc, pg_catalog.pg_attribute pka,
  pg_catalog.pg_namespace fkn, pg_catalog.pg_class fkc, pg_catalog.pg_attribute fka,
  pg_catalog.pg_constraint con, pg_catalog.generate_series(1, 2) pos(n), pg_catalog.pg_class pkic
WHERE pkn.oid = pkc.relnamespace AND pkc.oid = pka.attrelid AND pka.attnum = con.confkey[pos.n]
  AND con.confrelid = pkc.oid AND fkn.oid = fkc.relnamespace AND fkc.oid = fka.attrelid
  AND fka.attnum = con.conkey[pos.n] AND con.conrelid = fkc.oid AND con.contype = 'f'
  AND pkic.relkind = 'i' AND con.conindid = pkic.oid
  AND fkn.nspname = 'public' AND fkc.relname = 'orders'
