-- The statements that undo what default privileges have given to the new table $1 and its sequences.
SELECT format('REVOKE ALL ON %1$s %2$s FROM PUBLIC, %3$s; GRANT ALL ON %1$s %2$s TO %4$I',
              CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, oid::regclass,
              (SELECT string_agg(quote_ident(rolname), ', ') FROM pg_roles), pg_get_userbyid(relowner))
FROM pg_class
WHERE relacl IS NOT NULL
  AND (oid = $1::text::regclass
       OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend WHERE refobjid = $1::text::regclass))
