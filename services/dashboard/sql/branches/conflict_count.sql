-- The number of the conflicts of the branch $1, and a text that changes with them.
SELECT count(*) AS conflicts, md5(coalesce(string_agg(digest, '' ORDER BY digest), '')) AS digest
FROM (SELECT md5(concat_ws(' ', table_name, key, reason, trunk_row)) AS digest FROM dbos_branch.conflicts($1)) c
