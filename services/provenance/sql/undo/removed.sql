-- The tables that may have lost events of an actor's writes since $1, each with the time from which it
-- has all. A row without a table stands for all tables. $2: user; $3: the prefix of its task logins.
SELECT table_oid, (max(removed_until) + interval '1 microsecond')::text
FROM dbos.provenance_removed
WHERE removed_until >= $1
    AND (user_name IS NULL OR $2::text IS NULL OR user_name = $2 OR starts_with(user_name, $3::text))
GROUP BY 1 ORDER BY 1
