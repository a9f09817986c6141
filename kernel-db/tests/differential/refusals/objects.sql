-- One statement for each type, relation, setting, operator, cast and function of PostgreSQL.
WITH sample AS (
    SELECT oid, 'NULL::' || CASE
        WHEN typname IN ('anyarray', 'anycompatiblearray') THEN 'int[]'
        WHEN typname IN ('any', 'anyelement', 'anycompatible', 'anynonarray') THEN 'int'
        ELSE format('%s.%I', typnamespace::regnamespace, typname) END AS value
    FROM pg_type
), expression (text) AS (
    SELECT value FROM sample
    UNION
    SELECT concat_ws(' ', l.value, oprname, r.value)
    FROM pg_operator LEFT JOIN sample l ON l.oid = oprleft JOIN sample r ON r.oid = oprright
    UNION
    SELECT format('%s::%s', value, casttarget::regtype) FROM pg_cast JOIN sample s ON s.oid = castsource
    UNION
    SELECT format('%s.%I(%s)%s', pronamespace::regnamespace, proname,
        (SELECT string_agg(value, ', ' ORDER BY n)
         FROM unnest(proargtypes) WITH ORDINALITY a (oid, n) JOIN sample USING (oid)),
        CASE prokind WHEN 'w' THEN ' OVER ()' END)
    FROM pg_proc
    -- These need a row as their polymorphic argument.
    WHERE proname NOT LIKE '%populate_record%'
)
SELECT 'DEALLOCATE ALL; PREPARE p AS SELECT ' || text FROM expression
UNION ALL
SELECT format('SELECT %s FROM %s LIMIT 0', string_agg(quote_ident(attname), ', '), c.oid::regclass)
FROM pg_class c JOIN pg_attribute ON attrelid = c.oid AND attnum > 0
WHERE relkind IN ('r', 'v') GROUP BY c.oid
UNION ALL
SELECT 'SHOW ' || name FROM pg_settings
