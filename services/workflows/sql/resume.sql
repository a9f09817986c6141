-- Enqueues those of the workflows $1 that have neither a result nor an error.
-- $2 is the queue and $3 the partition key; both may be NULL. $4 is the status that they must have, or NULL.
UPDATE {schema}.workflow_status s
SET status = 'ENQUEUED',
    owner_xid = NULL, -- if workflow_status.creator_xid
    suspend_key = NULL, -- if workflow_status.suspend_key
    archive_pending = NULL, -- if workflow_status.archive_pending
    queue_name = coalesce(
        $2::text, CASE WHEN {python_rules} THEN s.queue_name END, '_dbos_internal_queue'),
    queue_partition_key = coalesce($3::text, s.queue_partition_key),
    recovery_attempts = 0,
    workflow_deadline_epoch_ms = NULL,
    deduplication_id = NULL,
    started_at_epoch_ms = NULL,
    updated_at = (extract(epoch FROM now()) * 1000)::int8,
    completed_at = NULL
WHERE s.workflow_uuid = ANY ($1) AND s.status NOT IN ('SUCCESS', 'ERROR') AND s.status = coalesce($4::text, s.status)
RETURNING s.workflow_uuid
