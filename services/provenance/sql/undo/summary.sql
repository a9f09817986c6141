-- The kinds of an actor's changes to each object, and the gaps. $1, $2: the period; $3: user; $4: job;
-- $5: the prefix of the user's task logins; $6: workflow; $7: the transactions of merges.
SELECT kind, nullif(database_name, current_database()::text), table_oid, max(table_name), count(*), min(at)::text
FROM dbos_provenance_between($1, $2)
WHERE kind = 'gap' OR kind NOT IN ('read', 'call')
    AND ($3::text IS NULL OR user_name = $3 OR starts_with(user_name, $5::text))
    AND ($4::text IS NULL AND $7::int8[] IS NULL OR job = $4 OR transaction_id = ANY ($7))
    AND ($6::text IS NULL OR workflow = $6)
GROUP BY 1, 2, 3 ORDER BY 4
