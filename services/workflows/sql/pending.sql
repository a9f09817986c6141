-- The workflows that the executor $1 has started and not finished.
SELECT workflow_uuid FROM {schema}.workflow_status
WHERE status = 'PENDING' AND executor_id = $1 ORDER BY created_at
