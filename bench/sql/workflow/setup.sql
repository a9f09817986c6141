-- The statements before and after a measurement. The store_* ones insert the finished workflows
-- with the numbers $1 to $2. Their ids are hashes, so new random ids fall between them.
-- Their timestamps are from 2023, so the count_* statements can skip them with an index.

-- name: store_status
INSERT INTO workflow_status (
    workflow_uuid, status, name, executor_id, application_name, application_version,
    application_id, serialization, attributes, creator_xid, recovery_attempts, queue_name,
    created_at, started_at_epoch_ms, updated_at, completed_at)
SELECT md5(n::text)::uuid::text, 'SUCCESS', 'order', 'local', 'stored', md5('version'),
       '', 'py_pickle', 'null'::jsonb, md5((-n)::text)::uuid::text, 1,
       CASE WHEN n % 2 = 0 THEN 'stored' END,
       1700000000000 + n, CASE WHEN n % 2 = 0 THEN 1700000000001 + n END,
       1700000000009 + n, 1700000000009 + n
FROM generate_series($1::int, $2::int) AS n;

-- name: store_inputs
INSERT INTO workflow_input (workflow_uuid, inputs, retention_timestamp)
SELECT md5(n::text)::uuid::text, md5(n::text) || md5((-n)::text), 1700000000000 + n
FROM generate_series($1::int, $2::int) AS n;

-- name: store_outputs
INSERT INTO workflow_output (workflow_uuid, output, retention_timestamp)
SELECT md5(n::text)::uuid::text, md5((-n)::text), 1700000000009 + n
FROM generate_series($1::int, $2::int) AS n;

-- name: store_steps
INSERT INTO operation_outputs (
    workflow_uuid, function_id, function_name, application_name, output, serialization,
    started_at_epoch_ms, completed_at_epoch_ms, retention_timestamp)
SELECT md5(n::text)::uuid::text, step, 'step', 'stored', step::text, 'py_pickle',
       1700000000000 + n + step, 1700000000001 + n + step, 1700000000001 + n + step
FROM generate_series($1::int, $2::int) AS n, generate_series(1, 3) AS step;

-- name: record_batch
INSERT INTO stored_batch (first_number, total) VALUES ($1, $2);

-- name: stored_batches
SELECT first_number, total FROM stored_batch;

-- name: count_stored
SELECT count(*) FROM workflow_status WHERE application_name = 'stored' AND status = 'SUCCESS';

-- name: schema_exists
SELECT 1 FROM pg_namespace WHERE nspname = $1::text;

-- name: register_queue
INSERT INTO queues (queue_id, name, application_name) VALUES ($1::text, $1::text, $1::text);

-- name: register_version
INSERT INTO application_versions (version_id, version_name, application_name)
VALUES ($1::text, $1::text, $1::text);

-- name: count_workflows
SELECT count(*),
       count(*) FILTER (WHERE w.status = 'SUCCESS' AND w.owner_xid IS NULL
                          AND w.recovery_attempts = 1 AND o.output = w.workflow_uuid)
FROM workflow_status w LEFT JOIN workflow_output o ON o.workflow_uuid = w.workflow_uuid
WHERE w.application_name = $1::text AND w.created_at > $2::bigint;

-- name: count_steps
SELECT count(*) FROM operation_outputs
WHERE application_name = $1::text AND output = function_id::text
  AND retention_timestamp > $2::bigint;
