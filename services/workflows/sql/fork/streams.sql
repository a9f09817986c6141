-- Copies what the steps before $3 have written to streams from the workflow $1 to $2.
INSERT INTO {schema}.streams (workflow_uuid, function_id, key, value, serialization, "offset")
SELECT $2::text, function_id, key, value, serialization, "offset"
FROM {schema}.streams WHERE workflow_uuid = $1 AND function_id < $3
