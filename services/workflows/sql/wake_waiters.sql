-- Makes those of the workflows $2 due that are suspended until the workflow $1 ends.
--
-- The condition is not in WHERE, so that the update waits for a workflow that is just suspending.
UPDATE {schema}.workflow_status
SET delay_until_epoch_ms = CASE
    WHEN status = 'SUSPENDED' AND suspend_key IN ('__dbos_result__:' || $1::text, '__dbos_wait_first__')
    THEN 0 ELSE delay_until_epoch_ms END
WHERE workflow_uuid = ANY ($2)
