-- Cancels those of the workflows $1 that have not ended. $2 is the status that they must have, or NULL.
--
-- Where creator_xid exists, owner_xid names the running execution. Clearing it stops that execution
-- from recording another step.
UPDATE {schema}.workflow_status s
SET status = 'CANCELLED',
    owner_xid = NULL, -- if workflow_status.creator_xid
    suspend_key = NULL, -- if workflow_status.suspend_key
    queue_name = CASE WHEN {python_rules} THEN s.queue_name END,
    deduplication_id = NULL,
    started_at_epoch_ms = NULL,
    updated_at = (extract(epoch FROM now()) * 1000)::int8,
    completed_at = (extract(epoch FROM now()) * 1000)::int8
WHERE s.workflow_uuid = ANY ($1) AND s.status NOT IN ('SUCCESS', 'ERROR', 'CANCELLED')
  AND s.status = coalesce($2::text, s.status)
RETURNING s.workflow_uuid
    , s.result_waiter_ids -- if workflow_status.result_waiter_ids
