-- The last $3 calls from $1 to $2.
SELECT at::text, transaction_id::text, user_name, procedure_name, arguments, result, obstacle
FROM (
    SELECT * FROM dbos_recorded_calls($1::text::timestamptz, $2::text::timestamptz) WITH ORDINALITY
    WHERE database_name = current_database()
    ORDER BY ordinality DESC
    LIMIT $3::text::int8
) latest
ORDER BY ordinality
