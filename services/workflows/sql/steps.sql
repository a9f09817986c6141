-- Up to $3 recorded steps of the workflow $1, from the step $2 on.
SELECT o.function_id AS step, o.function_name AS name, o.output, o.error, o.serialization,
       o.child_workflow_id AS child,
       to_timestamp(o.started_at_epoch_ms / 1000.0) AS started_at,
       to_timestamp(o.completed_at_epoch_ms / 1000.0) AS completed_at
FROM {schema}.operation_outputs o
WHERE o.workflow_uuid = $1 AND o.function_id >= $2
ORDER BY o.function_id LIMIT $3
