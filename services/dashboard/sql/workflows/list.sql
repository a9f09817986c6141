-- The newest workflows with status $1 and name $2, without the first $3. NULL selects all.
-- Only those that contain $4, unless that is NULL.
SELECT workflow_uuid AS id, name, status, queue_name AS queue, executor_id AS executor,
       recovery_attempts AS attempts, to_timestamp(created_at / 1000.0) AS created_at,
       to_timestamp(completed_at / 1000.0) AS completed_at
FROM workflow_status
WHERE ($1::text IS NULL OR status = $1) AND ($2::text IS NULL OR name = $2)
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', workflow_uuid, name, queue_name, executor_id)), lower($4)) > 0)
ORDER BY workflow_status.created_at DESC LIMIT 51 OFFSET $3::int8
