-- The statement that gives the table $1 the level $2, and the omitted columns $3 unless that is NULL.
SELECT format('ALTER TABLE %s SET (dbos.provenance = %L%s)', $1::text, $2::text,
              ', dbos.provenance_omit = ' || quote_literal($3::text))
