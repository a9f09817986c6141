-- The newest $5 workflows. $1 statuses, $2 name, $3 queue and $4 executor select all when NULL.
SELECT s.workflow_uuid AS id, s.name, s.status, s.queue_name AS queue, s.executor_id AS executor,
       s.application_name AS application, -- if workflow_status.application_name
       s.application_version, s.recovery_attempts AS attempts,
       to_timestamp(s.created_at / 1000.0) AS created_at,
       to_timestamp(s.completed_at / 1000.0) AS completed_at
FROM {schema}.workflow_status s
WHERE ($1::text[] IS NULL OR s.status = ANY ($1))
  AND ($2::text IS NULL OR s.name = $2)
  AND ($3::text IS NULL OR s.queue_name = $3)
  AND ($4::text IS NULL OR s.executor_id = $4)
ORDER BY s.created_at DESC LIMIT $5
