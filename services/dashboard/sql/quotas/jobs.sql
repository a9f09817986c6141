-- The quotas of roles in the pools, without the first $1.
SELECT pool, role_name, quota, limit_value, used FROM sched.quotas WHERE limit_value IS NOT NULL
ORDER BY role_name, pool, quota LIMIT 51 OFFSET $1::int8
