-- The statements that give the table $1 its marks of personal data and its level of capture.
SELECT format('ALTER TABLE %s SET (dbos.subject = %L, dbos.personal = %L)', $1::text, quote_ident(subject_column),
              (SELECT string_agg(quote_ident(c), ',') FROM unnest(personal_columns) c))
FROM dbos.personal_tables WHERE table_oid = $1::text::regclass::oid AND cardinality(personal_columns) > 0
UNION ALL
SELECT format('ALTER TABLE %s SET (dbos.provenance = %L%s)', $1::text, level,
              (SELECT ', dbos.provenance_omit = ' || quote_literal(string_agg(quote_ident(c), ','))
               FROM unnest(omitted) c))
FROM dbos.provenance_tables WHERE table_oid = $1::text::regclass::oid
