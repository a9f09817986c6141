-- The measured statements. Like the library's, they take nearly all values as parameters, also the
-- status that a partial index depends on. IDS stands for a list with one parameter per workflow.

-- name: insert_status
INSERT INTO workflow_status AS w (
    workflow_uuid, status, name, queue_name, owner_xid, creator_xid, executor_id, application_name,
    application_version, application_id, serialization, attributes, recovery_attempts, priority,
    is_debounced, authenticated_user, assumed_role, authenticated_roles, class_name, config_name,
    deduplication_id, queue_partition_key, parent_workflow_id, schedule_name, object_name,
    object_id, workflow_timeout_ms, workflow_deadline_epoch_ms, delay_until_epoch_ms,
    debounce_deadline_epoch_ms)
VALUES (
    $1::varchar, $2::varchar, $3::varchar, $4::varchar, $5::varchar, $6::varchar, $7::varchar,
    $8::varchar, $9::varchar, $10::varchar, $11::varchar, $12::text::jsonb, $13::bigint, $14::int,
    $15::boolean, $16::varchar, $17::varchar, $18::varchar, $19::varchar, $20::varchar,
    $21::varchar, $22::varchar, $23::varchar, $24::varchar, $25::varchar, $26::varchar,
    $27::bigint, $28::bigint, $29::bigint, $30::bigint)
ON CONFLICT (workflow_uuid) DO UPDATE SET creator_xid = w.creator_xid
RETURNING creator_xid, status, name, class_name, config_name, queue_name, serialization,
          object_name, object_id;

-- name: insert_input
INSERT INTO workflow_input (workflow_uuid, inputs) VALUES ($1::varchar, $2::varchar)
ON CONFLICT (workflow_uuid) DO NOTHING;

-- name: find_step
SELECT w.status, s.output, s.error, s.function_name, s.child_workflow_id, s.serialization
FROM workflow_status w
LEFT JOIN operation_outputs s ON s.workflow_uuid = w.workflow_uuid AND s.function_id = $2::int
WHERE w.workflow_uuid = $1::varchar;

-- name: record_step
INSERT INTO operation_outputs AS s (
    workflow_uuid, function_id, function_name, started_at_epoch_ms, completed_at_epoch_ms, output,
    error, child_workflow_id, serialization, application_name, retention_timestamp)
SELECT w.workflow_uuid, $3::int, $4::varchar, $5::bigint, $6::bigint, $7::varchar, $8::varchar,
       $9::varchar, $10::varchar, $11::varchar, (extract(epoch FROM now()) * 1000)::bigint
FROM workflow_status w WHERE w.workflow_uuid = $1::varchar AND w.owner_xid = $2::varchar
FOR NO KEY UPDATE
ON CONFLICT (workflow_uuid, function_id)
    DO UPDATE SET completed_at_epoch_ms = s.completed_at_epoch_ms
RETURNING completed_at_epoch_ms;

-- name: finish
WITH finished AS (
    UPDATE workflow_status
    SET status = $3::varchar, deduplication_id = $4::varchar, owner_xid = $5::varchar,
        updated_at = (extract(epoch FROM now()) * 1000)::bigint,
        completed_at = (extract(epoch FROM now()) * 1000)::bigint
    WHERE workflow_uuid = $1::varchar AND owner_xid = $2::varchar
    RETURNING result_waiter_ids
), saved AS (
    INSERT INTO workflow_output (workflow_uuid, output, error)
    SELECT $1::varchar, $6::varchar, $7::varchar WHERE EXISTS (SELECT 1 FROM finished)
    ON CONFLICT (workflow_uuid) DO UPDATE SET output = excluded.output, error = excluded.error
    RETURNING 1
), waiters AS (
    UPDATE workflow_status
    SET delay_until_epoch_ms = CASE
        WHEN status = 'SUSPENDED' AND (suspend_key = $1::varchar OR suspend_key = 'any') THEN 0
        ELSE delay_until_epoch_ms END
    WHERE workflow_uuid IN (SELECT unnest(result_waiter_ids) FROM finished)
    RETURNING 1
)
SELECT count(*) FROM finished;

-- name: read_result
SELECT w.status, coalesce(o.output, w.output), coalesce(o.error, w.error), w.serialization
FROM workflow_status w LEFT JOIN workflow_output o ON w.workflow_uuid = o.workflow_uuid
WHERE w.workflow_uuid = $1::varchar;

-- name: read_queue
SELECT * FROM queues WHERE name = $1::varchar;

-- name: any_enqueued
SELECT 1 FROM workflow_status
WHERE queue_name = $1::varchar AND status = $2::varchar
  AND (application_name IN ($3::varchar) OR application_name IS NULL)
ORDER BY priority, created_at LIMIT $4::int;

-- name: latest_version
SELECT * FROM (SELECT * FROM application_versions WHERE application_name = $1::varchar
               ORDER BY application_name, version_timestamp DESC LIMIT 1) AS own
UNION ALL
SELECT * FROM (SELECT * FROM application_versions WHERE application_name IS NULL
               ORDER BY application_name, version_timestamp DESC LIMIT 1) AS shared
ORDER BY version_timestamp DESC LIMIT 1;

-- name: lock_enqueued
SELECT workflow_uuid FROM workflow_status
WHERE queue_name = $1::varchar AND status = $2::varchar
  AND (application_name IN ($3::varchar) OR application_name IS NULL)
  AND (application_version = $4::varchar OR application_version IS NULL)
ORDER BY priority, created_at FOR UPDATE SKIP LOCKED;

-- name: claim
UPDATE workflow_status
SET status = $1::varchar, owner_xid = $3::varchar, executor_id = $4::varchar,
    application_name = $5::varchar, application_version = $6::varchar, rate_limited = $7::boolean,
    recovery_attempts = recovery_attempts + 1,
    updated_at = (extract(epoch FROM now()) * 1000)::bigint,
    started_at_epoch_ms = (extract(epoch FROM now()) * 1000)::bigint,
    workflow_deadline_epoch_ms = CASE
        WHEN workflow_timeout_ms IS NOT NULL AND workflow_deadline_epoch_ms IS NULL
        THEN $8::bigint + workflow_timeout_ms ELSE workflow_deadline_epoch_ms END
WHERE workflow_uuid IN (IDS) AND status = $2::varchar
  AND (application_name IN ($5::varchar) OR application_name IS NULL)
RETURNING workflow_uuid;

-- name: load_claimed
SELECT w.workflow_uuid, coalesce(i.inputs, w.inputs), status, name, class_name, config_name,
       authenticated_user, assumed_role, authenticated_roles, serialization, attributes,
       application_name, application_version, application_id, executor_id, recovery_attempts,
       created_at, updated_at, started_at_epoch_ms, delay_until_epoch_ms, workflow_timeout_ms,
       workflow_deadline_epoch_ms, queue_name, queue_partition_key, deduplication_id, priority,
       is_debounced, debounce_deadline_epoch_ms, parent_workflow_id, forked_from, schedule_name,
       object_name, object_id
FROM workflow_status w LEFT JOIN workflow_input i ON w.workflow_uuid = i.workflow_uuid
WHERE w.workflow_uuid IN (IDS);

-- name: release_delayed
UPDATE workflow_status
SET status = 'ENQUEUED', deduplication_id = CASE WHEN is_debounced THEN NULL ELSE deduplication_id END
WHERE status = $1::varchar AND delay_until_epoch_ms < $2::bigint
  AND (application_name IN ($3::varchar) OR application_name IS NULL);

-- name: cancel_overdue
UPDATE workflow_status
SET status = 'CANCELLED', started_at_epoch_ms = NULL, deduplication_id = NULL, owner_xid = NULL,
    suspend_key = NULL, updated_at = $1::bigint, completed_at = $1::bigint
WHERE workflow_uuid IN (
    SELECT workflow_uuid FROM workflow_status
    WHERE status IN ('ENQUEUED', 'PENDING', 'DELAYED', 'SUSPENDED')
      AND workflow_deadline_epoch_ms IS NOT NULL AND workflow_deadline_epoch_ms < $1::bigint
      AND (application_name IN ($2::varchar) OR application_name IS NULL)
    ORDER BY workflow_deadline_epoch_ms LIMIT $3::int FOR UPDATE SKIP LOCKED)
RETURNING workflow_uuid, result_waiter_ids;
