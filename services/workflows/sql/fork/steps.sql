-- Copies the steps before $3 from the workflow $1 to $2.
-- The libraries' retention relies on a step being no older than its workflow.
INSERT INTO {schema}.operation_outputs (
    workflow_uuid, function_id, function_name, output, error, serialization, child_workflow_id,
    application_name, -- if operation_outputs.application_name
    retention_timestamp, -- if operation_outputs.retention_timestamp
    started_at_epoch_ms, completed_at_epoch_ms)
SELECT f.workflow_uuid, o.function_id, o.function_name, o.output, o.error, o.serialization,
    o.child_workflow_id,
    f.application_name, -- if operation_outputs.application_name
    f.created_at, -- if operation_outputs.retention_timestamp
    o.started_at_epoch_ms, o.completed_at_epoch_ms
FROM {schema}.workflow_status f, {schema}.operation_outputs o
WHERE f.workflow_uuid = $2 AND o.workflow_uuid = $1 AND o.function_id < $3
