-- An actor's writes to the tables $8, in order. The other parameters are those of summary.sql.
SELECT table_oid, kind, key::text, old_row::text, new_row::text, at, partition_id, position
FROM dbos_provenance_between($1, $2)
WHERE kind IN ('insert', 'update', 'delete') AND database_name = current_database() AND table_oid = ANY ($8::oid[])
    AND ($3::text IS NULL OR user_name = $3 OR starts_with(user_name, $5::text))
    AND ($4::text IS NULL AND $7::int8[] IS NULL OR job = $4 OR transaction_id = ANY ($7))
    AND ($6::text IS NULL OR workflow = $6)
ORDER BY at, partition_id, position
