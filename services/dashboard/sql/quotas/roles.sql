-- The quotas of roles in the database, without the first $1.
SELECT role_name, quota, limit_value, used FROM dbos.quotas WHERE limit_value IS NOT NULL
ORDER BY role_name, quota LIMIT 51 OFFSET $1::int8
