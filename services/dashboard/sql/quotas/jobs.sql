-- The quotas of roles in the pools, without the first $1.
-- Only those that contain $2, unless that is NULL.
SELECT pool, role_name, quota, limit_value, used FROM sched.quotas WHERE limit_value IS NOT NULL
  AND ($2::text IS NULL OR strpos(lower(concat_ws(' ', role_name, quota)), lower($2)) > 0)
ORDER BY role_name, pool, quota LIMIT 51 OFFSET $1::int8
