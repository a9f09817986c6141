-- $1 names a function, with its argument types if it is overloaded. The result is quoted.
SELECT (CASE WHEN given LIKE '%)' THEN given::regprocedure::oid ELSE given::regproc::oid END)
    ::regprocedure::text
FROM (SELECT $1::text AS given) input
