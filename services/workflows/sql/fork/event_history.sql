-- Copies the events that the steps before $3 have set from the workflow $1 to $2.
INSERT INTO {schema}.workflow_events_history (workflow_uuid, function_id, key, value, serialization)
SELECT $2::text, function_id, key, value, serialization
FROM {schema}.workflow_events_history WHERE workflow_uuid = $1 AND function_id < $3
