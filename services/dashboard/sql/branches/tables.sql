-- The tables that the branch $1 has changed, without the first $2.
SELECT database_name, table_name, table_oid::int8, inserted, updated, deleted
FROM dbos_branch.tables($1) LIMIT 51 OFFSET $2
