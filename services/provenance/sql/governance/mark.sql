-- The statement that gives the table $1 the subject column $2 and the personal columns $3. If $2 is
-- NULL, it removes the marks.
SELECT CASE WHEN $2::text IS NULL THEN format('ALTER TABLE %s RESET (dbos.personal)', $1::text::regclass)
    ELSE format('ALTER TABLE %s SET (dbos.subject = %L, dbos.personal = %L)', $1::text::regclass, $2::text, $3::text)
    END
