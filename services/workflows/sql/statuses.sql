-- The status of each of the workflows $1 that exists.
SELECT workflow_uuid, coalesce(status, '') FROM {schema}.workflow_status
WHERE workflow_uuid = ANY ($1)
