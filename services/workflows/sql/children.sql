-- The direct children of the workflows $1.
SELECT workflow_uuid FROM {schema}.workflow_status WHERE parent_workflow_id = ANY ($1) ORDER BY 1
