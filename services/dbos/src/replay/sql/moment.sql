-- $1 is a time, or a negative interval from now.
SELECT (CASE WHEN given ~ '^-[0-9]' THEN now() + given::interval ELSE given::timestamptz END)::text
FROM (SELECT $1::text AS given) input
