-- The branches, without the first $1.
SELECT name, owner, created_at, expires_at, bytes FROM dbos.branches
ORDER BY name LIMIT 51 OFFSET $1
