-- The writes since $1 of the transactions $2, the jobs $3 and the workflows $4.
SELECT user_name, job, workflow, mount, transaction_id, table_name, max(at), count(*)
FROM dbos_provenance_between($1, 'infinity')
WHERE kind IN ('insert', 'update', 'delete', 'truncate') AND database_name = current_database()
    AND (transaction_id IN (SELECT unnest($2::int8[])) OR job IN (SELECT unnest($3::text[]))
         OR workflow IN (SELECT unnest($4::text[])))
GROUP BY 1, 2, 3, 4, 5, 6
