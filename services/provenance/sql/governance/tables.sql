-- Each table with personal columns, the oid of its subject's type, and a query that counts the rows
-- in which the subject $1 has a personal value.
SELECT t.table_name, s.atttypid,
       format('SELECT count(*) FROM %s WHERE %I = $1::text::%s AND (false%s)',
              t.table_name, t.subject_column, format_type(s.atttypid, NULL),
              (SELECT string_agg(format(' OR %I IS NOT NULL', a.attname), '') FROM pg_attribute a
               WHERE a.attrelid = t.table_oid AND a.attname::text = ANY (t.personal_columns)
                 AND a.attgenerated <> 's'))
FROM dbos.personal_tables t
JOIN pg_attribute s ON s.attrelid = t.table_oid AND s.attname::text = t.subject_column
ORDER BY 1
