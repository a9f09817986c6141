-- The columns of the tables and views whose name is in the JSON array $1. A name has a comment only if
-- its columns agree on one.
SELECT name, CASE WHEN min(comment) = max(comment) THEN min(comment) END AS comment
FROM (SELECT quote_ident(a.attname) AS name, col_description(c.oid, a.attnum) AS comment
      FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
      WHERE c.relname::text IN (SELECT jsonb_array_elements_text($1::text::jsonb))
        AND c.relkind IN ('r', 'p', 'v', 'm', 'f') AND a.attnum > 0 AND NOT a.attisdropped
        AND has_column_privilege(c.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES')) described
GROUP BY name ORDER BY 1 LIMIT 2000
