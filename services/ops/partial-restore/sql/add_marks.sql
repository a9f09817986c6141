-- The statement that adds the personal columns $3 to the marks of the table $1, as far as it has them.
-- $2 is the subject, unless the table has one. No row if nothing would change.
SELECT format('ALTER TABLE %s %s, SET (dbos.subject = %L, dbos.personal = %L)', $1::text,
              string_agg(format('ALTER %I DROP NOT NULL', a.attname), ', '),
              quote_ident(coalesce(min(p.subject_column::text), $2::text)),
              string_agg(quote_ident(a.attname), ','))
FROM pg_attribute a LEFT JOIN dbos.personal_tables p ON p.table_oid = a.attrelid
WHERE a.attrelid = to_regclass($1::text)::oid AND NOT a.attisdropped
  AND (a.attname::text = ANY ($3::text[]) OR a.attname::text = ANY (p.personal_columns::text[]))
HAVING bool_or((a.attname::text = ANY (p.personal_columns::text[])) IS NOT TRUE)
