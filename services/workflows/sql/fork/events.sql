-- Gives each event of the workflow $2 the value that it had in $1 before the step $3.
INSERT INTO {schema}.workflow_events (workflow_uuid, key, value, serialization)
SELECT DISTINCT ON (key) $2::text, key, value, serialization
FROM {schema}.workflow_events_history WHERE workflow_uuid = $1 AND function_id < $3
ORDER BY key, function_id DESC
