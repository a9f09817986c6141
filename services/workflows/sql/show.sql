-- The workflow $1. Newer libraries store its values in tables of their own.
SELECT s.workflow_uuid AS id, s.name, s.class_name, s.config_name, s.status,
       s.application_name AS application, -- if workflow_status.application_name
       s.application_version, s.executor_id AS executor, s.recovery_attempts AS attempts,
       s.queue_name AS queue, s.queue_partition_key AS partition_key, s.priority,
       s.deduplication_id, s.parent_workflow_id AS parent, s.forked_from,
       s.authenticated_user AS "user", s.workflow_timeout_ms AS timeout_ms,
       s.schedule_name AS schedule, -- if workflow_status.schedule_name
       s.attributes, -- if workflow_status.attributes
       to_timestamp(s.created_at / 1000.0) AS created_at,
       to_timestamp(s.delay_until_epoch_ms / 1000.0) AS not_before,
       to_timestamp(s.started_at_epoch_ms / 1000.0) AS dequeued_at,
       to_timestamp(s.updated_at / 1000.0) AS updated_at,
       to_timestamp(s.workflow_deadline_epoch_ms / 1000.0) AS deadline_at,
       to_timestamp(s.completed_at / 1000.0) AS completed_at,
       coalesce(i.inputs, s.inputs) AS input, -- if workflow_input.inputs
       s.inputs AS input, -- unless workflow_input.inputs
       coalesce(o.output, s.output) AS output, -- if workflow_output.output
       coalesce(o.error, s.error) AS error, -- if workflow_output.output
       s.output, s.error, -- unless workflow_output.output
       s.serialization
FROM {schema}.workflow_status s
LEFT JOIN {schema}.workflow_input i ON i.workflow_uuid = $1 -- if workflow_input.inputs
LEFT JOIN {schema}.workflow_output o ON o.workflow_uuid = $1 -- if workflow_output.output
WHERE s.workflow_uuid = $1
