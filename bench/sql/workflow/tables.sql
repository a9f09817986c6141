-- The tables that a workflow of DBOS Transact for Python 3.9.0 touches, with all their columns and
-- indexes, and the tables whose foreign keys refer to them. The search path selects the schema.

CREATE TABLE workflow_status (
    workflow_uuid text PRIMARY KEY,
    status text, name text, class_name varchar(255), config_name varchar(255),
    authenticated_user text, assumed_role text, authenticated_roles text,
    request text, inputs text, output text, error text, serialization text, attributes jsonb,
    application_name text, application_version text, application_id text,
    executor_id text, owner_xid text, creator_xid text, recovery_attempts bigint DEFAULT 0,
    created_at bigint NOT NULL DEFAULT (extract(epoch FROM clock_timestamp()) * 1000.0)::bigint,
    updated_at bigint NOT NULL DEFAULT (extract(epoch FROM clock_timestamp()) * 1000.0)::bigint,
    started_at_epoch_ms bigint, completed_at bigint, delay_until_epoch_ms bigint,
    workflow_timeout_ms bigint, workflow_deadline_epoch_ms bigint,
    queue_name text, queue_partition_key text, deduplication_id text,
    priority int NOT NULL DEFAULT 0, rate_limited boolean NOT NULL DEFAULT false,
    is_debounced boolean NOT NULL DEFAULT false, debounce_deadline_epoch_ms bigint,
    parent_workflow_id text, forked_from text, was_forked_from boolean NOT NULL DEFAULT false,
    schedule_name text, suspend_key text, archive_pending boolean, result_waiter_ids text[],
    object_name text, object_id text
);
CREATE INDEX ON workflow_status (created_at);
CREATE INDEX ON workflow_status (created_at) WHERE status = 'PENDING';
CREATE INDEX ON workflow_status (started_at_epoch_ms) WHERE started_at_epoch_ms IS NOT NULL;
CREATE INDEX ON workflow_status (completed_at) WHERE completed_at IS NOT NULL;
CREATE INDEX ON workflow_status (status, created_at)
    WHERE status IN ('ERROR', 'CANCELLED', 'MAX_RECOVERY_ATTEMPTS_EXCEEDED');
CREATE INDEX ON workflow_status (delay_until_epoch_ms) WHERE status = 'DELAYED';
CREATE INDEX ON workflow_status (delay_until_epoch_ms) WHERE status = 'SUSPENDED';
CREATE INDEX ON workflow_status (workflow_deadline_epoch_ms)
    WHERE status IN ('ENQUEUED', 'PENDING', 'DELAYED', 'SUSPENDED')
      AND workflow_deadline_epoch_ms IS NOT NULL;
CREATE INDEX ON workflow_status (queue_name, status, priority, created_at)
    INCLUDE (application_name) WHERE status IN ('ENQUEUED', 'PENDING');
CREATE INDEX ON workflow_status
    (queue_name, status, queue_partition_key, priority, created_at, workflow_uuid)
    INCLUDE (application_name)
    WHERE status IN ('ENQUEUED', 'PENDING') AND queue_partition_key IS NOT NULL;
CREATE INDEX ON workflow_status (queue_name, started_at_epoch_ms) WHERE rate_limited = true;
CREATE UNIQUE INDEX ON workflow_status (queue_name, deduplication_id)
    WHERE deduplication_id IS NOT NULL;
CREATE INDEX ON workflow_status (parent_workflow_id) WHERE parent_workflow_id IS NOT NULL;
CREATE INDEX ON workflow_status (forked_from) WHERE forked_from IS NOT NULL;
CREATE INDEX ON workflow_status (schedule_name) WHERE schedule_name IS NOT NULL;
CREATE INDEX ON workflow_status (object_name, created_at)
    INCLUDE (application_name) WHERE object_name IS NOT NULL;
CREATE INDEX ON workflow_status (object_id, created_at)
    INCLUDE (application_name) WHERE object_id IS NOT NULL;
CREATE INDEX ON workflow_status (application_name, completed_at, workflow_uuid)
    WHERE archive_pending IS TRUE;
CREATE INDEX ON workflow_status USING gin (attributes) WHERE attributes IS NOT NULL;

CREATE TABLE workflow_input (
    workflow_uuid text PRIMARY KEY,
    inputs text,
    retention_timestamp bigint NOT NULL
        DEFAULT (extract(epoch FROM clock_timestamp()) * 1000.0)::bigint
);
CREATE INDEX ON workflow_input (retention_timestamp);

CREATE TABLE workflow_output (
    workflow_uuid text PRIMARY KEY,
    output text, error text,
    retention_timestamp bigint NOT NULL DEFAULT (extract(epoch FROM now()) * 1000.0)::bigint
);
CREATE INDEX ON workflow_output (retention_timestamp);

CREATE TABLE operation_outputs (
    workflow_uuid text, function_id int,
    function_name text NOT NULL DEFAULT '', application_name text,
    output text, error text, serialization text, child_workflow_id text,
    started_at_epoch_ms bigint, completed_at_epoch_ms bigint,
    retention_timestamp bigint NOT NULL DEFAULT (extract(epoch FROM now()) * 1000.0)::bigint,
    PRIMARY KEY (workflow_uuid, function_id)
);
CREATE INDEX ON operation_outputs (completed_at_epoch_ms, function_name) INCLUDE (application_name);
CREATE INDEX ON operation_outputs (retention_timestamp);

CREATE TABLE queues (
    queue_id text PRIMARY KEY,
    name text NOT NULL UNIQUE, application_name text,
    concurrency int, worker_concurrency int, rate_limit_max int, rate_limit_period_sec float8,
    partition_concurrency int, partition_worker_concurrency int,
    partition_rate_limit_max int, partition_rate_limit_period_sec float8,
    priority_enabled boolean NOT NULL DEFAULT false, partition_queue boolean NOT NULL DEFAULT false,
    polling_interval_sec float8 NOT NULL DEFAULT 1.0,
    created_at bigint NOT NULL DEFAULT 0, updated_at bigint NOT NULL DEFAULT 0
);

CREATE TABLE application_versions (
    version_id text PRIMARY KEY,
    version_name text NOT NULL UNIQUE, application_name text,
    version_timestamp bigint NOT NULL DEFAULT 0, created_at bigint NOT NULL DEFAULT 0
);
CREATE INDEX ON application_versions (version_timestamp DESC);
CREATE INDEX ON application_versions (application_name, version_timestamp DESC);
CREATE UNIQUE INDEX ON application_versions (application_name, version_name)
    WHERE application_name IS NOT NULL;
CREATE UNIQUE INDEX ON application_versions (version_name) WHERE application_name IS NULL;

-- These four stay empty. They have only their keys, which an update of a workflow must consider.
CREATE TABLE notifications (
    message_uuid text PRIMARY KEY,
    destination_uuid text NOT NULL REFERENCES workflow_status ON UPDATE CASCADE ON DELETE CASCADE
);
CREATE TABLE workflow_events (
    workflow_uuid text REFERENCES workflow_status ON UPDATE CASCADE ON DELETE CASCADE,
    key text,
    PRIMARY KEY (workflow_uuid, key)
);
CREATE TABLE workflow_events_history (
    workflow_uuid text REFERENCES workflow_status ON UPDATE CASCADE ON DELETE CASCADE,
    function_id int, key text,
    PRIMARY KEY (workflow_uuid, function_id, key)
);
CREATE TABLE streams (
    workflow_uuid text REFERENCES workflow_status ON UPDATE CASCADE ON DELETE CASCADE,
    key text, "offset" int,
    PRIMARY KEY (workflow_uuid, key, "offset")
);

-- The benchmark's own record of the batches of finished workflows that it has stored.
CREATE TABLE stored_batch (first_number int PRIMARY KEY, total int NOT NULL);
