-- Each executor that has pending workflows, and when the last of them changed.
SELECT executor_id, max(updated_at) FROM {schema}.workflow_status
WHERE status = 'PENDING' AND executor_id IS NOT NULL GROUP BY executor_id
