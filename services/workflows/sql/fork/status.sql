-- Enqueues the workflow $2 as a fork of $1.
-- $3 application version, $4 queue, $5 partition key and $6 timeout in milliseconds may be NULL.
-- A workflow without a version runs on the application's latest one.
INSERT INTO {schema}.workflow_status (
    workflow_uuid, forked_from, status, name, class_name, config_name, application_id,
    authenticated_user, authenticated_roles, assumed_role, request, inputs, serialization,
    attributes, -- if workflow_status.attributes
    application_name, -- if workflow_status.application_name
    object_name, object_id, -- if workflow_status.object_id
    application_version, queue_name, queue_partition_key, priority, workflow_timeout_ms)
SELECT $2::text, s.workflow_uuid, 'ENQUEUED', s.name, s.class_name, s.config_name, s.application_id,
    s.authenticated_user, s.authenticated_roles, s.assumed_role, s.request, s.inputs,
    s.serialization,
    s.attributes, -- if workflow_status.attributes
    s.application_name, -- if workflow_status.application_name
    s.object_name, s.object_id, -- if workflow_status.object_id
    coalesce($3::text, CASE WHEN NOT {python_rules} THEN s.application_version END),
    coalesce($4::text, CASE WHEN {python_rules} THEN s.queue_name END, '_dbos_internal_queue'),
    coalesce($5::text, CASE WHEN {python_rules} THEN s.queue_partition_key END),
    CASE WHEN {python_rules} THEN s.priority ELSE 0 END,
    $6::int8
FROM {schema}.workflow_status s WHERE s.workflow_uuid = $1
