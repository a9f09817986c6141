-- The second parameter is a regular expression for the name.
SELECT d.datname AS "Name", pg_catalog.pg_get_userbyid(d.datdba) AS "Owner"
FROM pg_catalog.pg_database d
WHERE d.datname ~ $2
ORDER BY 1
