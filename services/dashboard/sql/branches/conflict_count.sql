-- The number of the conflicts of the branch $1, and a text that changes with them.
-- One without a key, such as that of a definition, has no side to take.
SELECT count(*) AS conflicts, count(key) = count(*) AS has_sides,
       md5(coalesce(string_agg(digest, '' ORDER BY digest), '')) AS digest
FROM (SELECT key, md5(concat_ws(' ', database_name, table_name, key, reason, trunk_row)) AS digest
      FROM dbos_branch.conflicts($1)) c
