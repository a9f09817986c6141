-- $1 is a time, a negative interval from now, or an age such as 5min.
SELECT (CASE WHEN given ~ '^-[0-9]' THEN now() + given::interval
             WHEN given ~ '^[0-9.]+ *[a-z]+$' THEN now() - given::interval
             ELSE given::timestamptz END)::text
FROM (SELECT $1::text AS given) input
