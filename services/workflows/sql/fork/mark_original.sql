-- Marks the workflow $1 as forked. The row lock keeps its executor from recording steps meanwhile.
UPDATE {schema}.workflow_status SET was_forked_from = true WHERE workflow_uuid = $1
