-- The inserts into the tables $8 from $1 on that the undo does not revert, in order. The other
-- parameters are those of summary.sql.
SELECT table_oid, new_row::text, at, partition_id, position
FROM dbos_provenance_between($1, 'infinity')
WHERE kind = 'insert' AND new_row IS NOT NULL AND database_name = current_database() AND table_oid = ANY ($8::oid[])
    AND (at < $2::timestamptz
         AND ($3::text IS NULL OR user_name = $3 OR starts_with(user_name, $5::text))
         AND ($4::text IS NULL AND $7::int8[] IS NULL OR job = $4 OR transaction_id = ANY ($7))
         AND ($6::text IS NULL OR workflow = $6)) IS NOT TRUE
ORDER BY at, partition_id, position
