-- The branches, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT name, owner, created_at, expires_at, bytes FROM dbos.branches
WHERE ($2::text IS NULL OR strpos(lower(concat_ws(' ', name, owner)), lower($2)) > 0)
ORDER BY name LIMIT 51 OFFSET $1
