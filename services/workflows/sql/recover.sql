-- Enqueues the pending workflows of the executor $1, as its library would at launch.
-- Those that changed after $2 stay, because a new process with that id may run them.
UPDATE {schema}.workflow_status
SET status = 'ENQUEUED',
    owner_xid = NULL, -- if workflow_status.creator_xid
    queue_name = coalesce(nullif(queue_name, ''), '_dbos_internal_queue'),
    started_at_epoch_ms = NULL,
    updated_at = (extract(epoch FROM now()) * 1000)::int8
WHERE status = 'PENDING' AND executor_id = $1 AND updated_at <= $2
  AND ($3::text IS NULL OR application_version = $3)
