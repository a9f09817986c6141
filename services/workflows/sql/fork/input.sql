-- Copies the arguments of the workflow $1 to $2.
INSERT INTO {schema}.workflow_input (workflow_uuid, inputs)
SELECT $2::text, coalesce(i.inputs, s.inputs)
FROM {schema}.workflow_status s LEFT JOIN {schema}.workflow_input i ON i.workflow_uuid = $1
WHERE s.workflow_uuid = $1
