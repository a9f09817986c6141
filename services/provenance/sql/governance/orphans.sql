-- Each marked table whose subject may be NULL, and a query that tells whether such a row has a personal value.
SELECT t.table_name,
       format('SELECT EXISTS (SELECT 1 FROM %s WHERE %I IS NULL AND (false%s))', t.table_name, t.subject_column,
              (SELECT string_agg(format(' OR %I IS NOT NULL', a.attname), '') FROM pg_attribute a
               WHERE a.attrelid = t.table_oid AND a.attname::text = ANY (t.personal_columns)
                 AND a.attgenerated <> 's'))
FROM dbos.personal_tables t
JOIN pg_attribute s ON s.attrelid = t.table_oid AND s.attname::text = t.subject_column
WHERE NOT s.attnotnull
ORDER BY 1
