-- The snapshots with the stamp $1, each with this database's tables among $2: [[database, table], ...].
SELECT s.name, t ->> 1
FROM dbos.snapshots s, jsonb_array_elements($2::text::jsonb) t
WHERE s.stamp = $1 AND t ->> 0 = current_database()
ORDER BY 1, 2
