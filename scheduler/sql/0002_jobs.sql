-- Tables and views of the job scheduler. docs/reference/jobs-sql.md describes their columns.
--
-- A pool is one queue with its workers. It is the partition key of every table that a scheduling
-- decision reads, so each decision is a single-partition transaction. Output is keyed by job
-- instead, and spreads over all partitions.
--
-- Invariants:
--   S1  A worker's free resources are its totals minus those of its rows in sched.running.
--   S2  A task has at most one row in sched.running. The row goes only when the worker reports
--       that the task's processes have ended, or when the worker's lease has run out.
--   S3  A procedure that changes a pool locks the pool's row first.

CREATE SCHEMA IF NOT EXISTS sched;

CREATE TABLE IF NOT EXISTS sched.pool (
    pool                int4        PRIMARY KEY,
    policy              text        NOT NULL DEFAULT 'fair_share',
    policy_error        text,
    lease_s             float8      NOT NULL DEFAULT 10 CHECK (lease_s BETWEEN 2 AND 1e10),
    losses_max          int4        NOT NULL DEFAULT 4 CHECK (losses_max >= 1),
    keep                interval    NOT NULL DEFAULT '7 days'
                                    CHECK (keep BETWEEN '0 seconds' AND '1000 years'),
    lane_window         int4        NOT NULL DEFAULT 16 CHECK (lane_window >= 1),
    first_port          int4        NOT NULL DEFAULT 61000,
    last_port           int4        NOT NULL DEFAULT 65535,
    port_cursor         int4        NOT NULL DEFAULT 0,
    last_job_id         int8        NOT NULL DEFAULT 0,
    last_worker_id      int4        NOT NULL DEFAULT 0,
    next_tick           timestamptz NOT NULL DEFAULT '-infinity',
    reserved_job_id     int8,
    reserved_task_index int8,
    reserved_priority   int4,
    CONSTRAINT port_range CHECK (1 <= first_port AND first_port <= last_port AND last_port <= 65535)
);

CREATE TABLE IF NOT EXISTS sched.job (
    pool         int4        NOT NULL,
    job_id       int8        NOT NULL,
    name         text        NOT NULL,
    user_name    text        NOT NULL,
    kind         text        NOT NULL,  -- single, array, gang, graph or service
    state        text        NOT NULL DEFAULT 'pending',
    priority     int4        NOT NULL,
    throttle     int4,
    shard        int4,
    not_before   timestamptz,
    cron         text,
    due_at       timestamptz,
    tasks        int8        NOT NULL DEFAULT 0,
    running      int8        NOT NULL DEFAULT 0,
    succeeded    int8        NOT NULL DEFAULT 0,
    failed       int8        NOT NULL DEFAULT 0,
    cancelled    int8        NOT NULL DEFAULT 0,
    aborted      int8        NOT NULL DEFAULT 0,
    submitted_at timestamptz NOT NULL,
    started_at   timestamptz,
    cancelled_at timestamptz,
    finished_at  timestamptz,
    expired      bool        NOT NULL DEFAULT false,
    PRIMARY KEY (pool, job_id)
);
CREATE INDEX IF NOT EXISTS job_by_end ON sched.job (pool, finished_at)
    WHERE finished_at IS NOT NULL;

-- What tasks run and need. A graph has one step per task; any other job has one step.
CREATE TABLE IF NOT EXISTS sched.step (
    pool         int4   NOT NULL,
    job_id       int8   NOT NULL,
    step         int4   NOT NULL,
    name         text,
    command      text[] NOT NULL,
    cwd          text,
    cpus         int4   NOT NULL,
    memory       int8   NOT NULL,
    resources    jsonb,
    labels       text[],
    time_limit_s float8,
    retries      int4   NOT NULL,
    requeue      bool   NOT NULL,
    PRIMARY KEY (pool, job_id, step)
);

-- The next two tables may hold secrets, and no listing reads them. They hold JSON as text, which
-- the database hands to a worker without parsing it.
CREATE TABLE IF NOT EXISTS sched.launch (
    pool   int4 NOT NULL,
    job_id int8 NOT NULL,
    step   int4 NOT NULL,
    spec   text NOT NULL,
    PRIMARY KEY (pool, job_id, step)
);

CREATE TABLE IF NOT EXISTS sched.environment (
    pool      int4 NOT NULL,
    job_id    int8 NOT NULL,
    variables text NOT NULL,
    PRIMARY KEY (pool, job_id)
);

-- A row stands for the tasks first_index, first_index + stride, ..., task_index. A task of an array
-- gets a row of its own when it first starts, so the size of an array costs nothing at submission.
CREATE TABLE IF NOT EXISTS sched.task (
    pool        int4 NOT NULL,
    job_id      int8 NOT NULL,
    task_index  int8 NOT NULL,
    first_index int8 NOT NULL,
    stride      int8 NOT NULL DEFAULT 1,
    step        int4 NOT NULL DEFAULT 0,
    state       text NOT NULL DEFAULT 'waiting',
    blockers    int4 NOT NULL DEFAULT 0,  -- predecessors in the graph that have not succeeded
    attempts    int4 NOT NULL DEFAULT 0,
    failures    int4 NOT NULL DEFAULT 0,
    losses      int4 NOT NULL DEFAULT 0,
    PRIMARY KEY (pool, job_id, task_index)
);

CREATE TABLE IF NOT EXISTS sched.edge (
    pool       int4 NOT NULL,
    job_id     int8 NOT NULL,
    task_index int8 NOT NULL,
    next_index int8 NOT NULL,
    PRIMARY KEY (pool, job_id, task_index, next_index)
);

-- A row stays until the job after_job_id has succeeded.
CREATE TABLE IF NOT EXISTS sched.dependency (
    pool         int4 NOT NULL,
    job_id       int8 NOT NULL,
    after_job_id int8 NOT NULL,
    PRIMARY KEY (pool, job_id, after_job_id)
);
CREATE INDEX IF NOT EXISTS dependency_by_cause ON sched.dependency (pool, after_job_id, job_id);

-- One entry per pending row of sched.task, or per pending gang. A lane holds one user's entries
-- with similar needs. Policies see the first entries of each lane, which bounds a scheduling pass.
CREATE TABLE IF NOT EXISTS sched.queue (
    pool         int4             NOT NULL,
    job_id       int8             NOT NULL,
    task_index   int8             NOT NULL,
    hold         text             NOT NULL,  -- '' if it may start, 'time' or 'unfit'
    lane         text COLLATE "C" NOT NULL,
    priority     int4             NOT NULL,
    user_name    text             NOT NULL,
    request      text             NOT NULL,  -- equal for jobs that look alike
    tasks        int8             NOT NULL,
    members      int4             NOT NULL,  -- tasks that start together
    cpus         int4             NOT NULL,
    memory       int8             NOT NULL,
    resources    jsonb,
    labels       text[],
    shard        int4,
    time_limit_s float8,
    queued_at    timestamptz      NOT NULL,  -- in the future while the hold is 'time'
    PRIMARY KEY (pool, job_id, task_index)
);
CREATE INDEX IF NOT EXISTS queue_by_lane
    ON sched.queue (pool, hold, lane, priority DESC, job_id, task_index);
CREATE INDEX IF NOT EXISTS queue_by_time ON sched.queue (pool, queued_at) WHERE hold = 'time';

CREATE TABLE IF NOT EXISTS sched.worker (
    pool           int4        NOT NULL,
    worker_id      int4        NOT NULL,
    name           text        NOT NULL,
    host           text        NOT NULL,
    state          text        NOT NULL DEFAULT 'ready',  -- ready, draining, stopped or lost
    cpus           int4        NOT NULL,
    memory         int8        NOT NULL,
    resources      jsonb       NOT NULL,
    labels         text[]      NOT NULL,
    shards         int4[]      NOT NULL,
    limits         text,
    free_cpus      int4        NOT NULL CHECK (free_cpus >= 0),
    free_memory    int8        NOT NULL CHECK (free_memory >= 0),
    free_resources jsonb       NOT NULL,
    tasks          int4        NOT NULL DEFAULT 0,
    serial         int8        NOT NULL DEFAULT 0,  -- counts the orders given to this worker
    last_seen      timestamptz NOT NULL,
    lease_until    timestamptz NOT NULL,
    PRIMARY KEY (pool, worker_id)
);
CREATE INDEX IF NOT EXISTS worker_by_room ON sched.worker (pool, state, free_cpus, worker_id);

CREATE TABLE IF NOT EXISTS sched.running (
    pool         int4        NOT NULL,
    job_id       int8        NOT NULL,
    task_index   int8        NOT NULL,
    attempt      int4        NOT NULL,
    step         int4        NOT NULL,
    worker_id    int4        NOT NULL,
    serial       int8        NOT NULL,  -- of the last order about this attempt
    stop         text,                  -- why the worker was told to stop it
    is_service   bool        NOT NULL,
    cpus         int4        NOT NULL,
    memory       int8        NOT NULL,
    resources    jsonb,
    time_limit_s float8,
    estimate_s   float8,
    request      text        NOT NULL,
    features     float8[],
    port         int4,
    peers        text,
    healthy      bool        NOT NULL DEFAULT false,
    health_at    timestamptz,           -- when healthy last changed
    started_at   timestamptz NOT NULL,
    PRIMARY KEY (pool, job_id, task_index)
);
CREATE INDEX IF NOT EXISTS running_by_worker ON sched.running (pool, worker_id, serial);
CREATE INDEX IF NOT EXISTS running_by_port ON sched.running (pool, port) WHERE port IS NOT NULL;

-- Attempts that have ended: the accounting.
CREATE TABLE IF NOT EXISTS sched.attempt (
    pool        int4        NOT NULL,
    job_id      int8        NOT NULL,
    task_index  int8        NOT NULL,
    attempt     int4        NOT NULL,
    user_name   text        NOT NULL,
    worker_id   int4        NOT NULL,
    cpus        int4        NOT NULL,
    started_at  timestamptz NOT NULL,
    finished_at timestamptz NOT NULL,
    cause       text        NOT NULL,
    exit_code   int4,
    signal      int4,
    cpu_s       float8,
    peak_memory int8,
    limits      text,
    detail      text,
    PRIMARY KEY (pool, job_id, task_index, attempt)
);

-- What each reserved worker will have to spare once the entry that heads the queue has started.
CREATE TABLE IF NOT EXISTS sched.reservation (
    pool      int4  NOT NULL,
    worker_id int4  NOT NULL,
    cpus      int4  NOT NULL,
    memory    int8  NOT NULL,
    resources jsonb NOT NULL,
    PRIMARY KEY (pool, worker_id)
);

-- Each user's recent use of processors, and recent run times.
CREATE TABLE IF NOT EXISTS sched.account (
    pool         int4        NOT NULL,
    user_name    text        NOT NULL,
    usage_s      float8      NOT NULL DEFAULT 0,
    cpus         int8        NOT NULL DEFAULT 0,
    updated_at   timestamptz NOT NULL,
    last_s       float8,
    previous_s   float8,
    mean_log_s   float8,
    last_request text,
    PRIMARY KEY (pool, user_name)
);

-- One row, whose lock orders the calls of sched.use_policy.
CREATE TABLE IF NOT EXISTS sched.policy_switch (
    id          int4        PRIMARY KEY,
    switched_at timestamptz NOT NULL
);

-- The weights and settings of the learned policy. A pool learns while it has a row here.
CREATE TABLE IF NOT EXISTS sched.model (
    pool       int4     PRIMARY KEY,
    weights    float8[] NOT NULL DEFAULT '{0, 0.2, 0.3, 0.2, 0.3, 0, 0, 0}',
    samples    int8     NOT NULL DEFAULT 0,
    rate       float8   NOT NULL DEFAULT 0.1 CHECK (rate BETWEEN 0 AND 1),
    quantile   float8   NOT NULL DEFAULT 0.5 CHECK (quantile BETWEEN 0 AND 1),
    patience_s float8   NOT NULL DEFAULT 259200 CHECK (patience_s >= 0)
);

CREATE TABLE IF NOT EXISTS sched.output (
    job_id     int8  NOT NULL,
    pool       int4  NOT NULL,
    position   int8  NOT NULL,  -- order of arrival within the job
    task_index int8  NOT NULL,
    attempt    int4  NOT NULL,
    chunk      int8  NOT NULL,  -- order within the attempt
    stream     text  NOT NULL,  -- stdout, stderr, or notice for the scheduler's own remarks
    data       bytea NOT NULL,
    PRIMARY KEY (job_id, pool, position)
);
CREATE UNIQUE INDEX IF NOT EXISTS output_by_attempt
    ON sched.output (job_id, pool, task_index, attempt, chunk);

CREATE TABLE IF NOT EXISTS sched.output_size (
    job_id        int8 NOT NULL,
    pool          int4 NOT NULL,
    last_position int8 NOT NULL DEFAULT 0,
    bytes         int8 NOT NULL DEFAULT 0,
    dropped_bytes int8 NOT NULL DEFAULT 0,
    PRIMARY KEY (job_id, pool)
);

CREATE TABLE IF NOT EXISTS sched.service (
    pool            int4   NOT NULL,
    name            text   NOT NULL,
    replicas        int4   NOT NULL CHECK (replicas BETWEEN 0 AND 1000),
    version         int4   NOT NULL DEFAULT 1,
    max_unavailable int4   NOT NULL DEFAULT 0 CHECK (max_unavailable >= 0),
    health_grace_s  float8 NOT NULL DEFAULT 30 CHECK (health_grace_s > 0),
    removed         bool   NOT NULL DEFAULT false,
    PRIMARY KEY (pool, name)
);

CREATE TABLE IF NOT EXISTS sched.service_version (
    pool       int4  NOT NULL,
    name       text  NOT NULL,
    version    int4  NOT NULL,
    spec       jsonb NOT NULL,
    rolled_out bool  NOT NULL DEFAULT false,  -- all replicas have once been healthy on it
    PRIMARY KEY (pool, name, version)
);

CREATE TABLE IF NOT EXISTS sched.replica (
    pool     int4 NOT NULL,
    name     text NOT NULL,
    number   int4 NOT NULL,
    version  int4 NOT NULL,
    job_id   int8 NOT NULL,
    is_extra bool NOT NULL,  -- exists only during an update
    PRIMARY KEY (pool, name, number)
);

CREATE TABLE IF NOT EXISTS sched.cron (
    pool        int4        NOT NULL,
    name        text        NOT NULL,
    schedule    text        NOT NULL,
    time_zone   text        NOT NULL,
    spec        jsonb       NOT NULL,
    next_at     timestamptz,  -- NULL while paused
    last_job_id int8,
    error       text,         -- why the schedule was paused, if it failed to fire
    PRIMARY KEY (pool, name)
);
CREATE INDEX IF NOT EXISTS cron_by_time ON sched.cron (pool, next_at);

-- For sched_least_loaded. capacity changes with every task, so the index leaves out the low ids:
-- a key with few workers pays nothing for it.
CREATE INDEX IF NOT EXISTS worker_by_capacity ON worker (p_key, capacity DESC, worker_id)
    WHERE worker_id >= 64;

-- The rows of the table worker that belong to a `dbos worker` process, and so get heartbeats.
CREATE TABLE IF NOT EXISTS sched.task_worker (
    p_key     int4 NOT NULL,
    worker_id int4 NOT NULL,
    PRIMARY KEY (p_key, worker_id)
);

CREATE OR REPLACE VIEW sched.task_list AS
SELECT t.pool, t.job_id, i AS task_index, s.name,
       CASE t.state WHEN 'waiting' THEN 'pending' ELSE t.state END AS state, t.attempts
FROM sched.task t
JOIN sched.step s ON s.pool = t.pool AND s.job_id = t.job_id AND s.step = t.step
CROSS JOIN LATERAL generate_series(t.first_index, t.task_index, t.stride) AS i;

-- A worker shows as lost once its lease has run out, even if no other worker is there to notice.
CREATE OR REPLACE VIEW sched.worker_list AS
SELECT pool, worker_id, name, host,
       CASE WHEN state IN ('ready', 'draining') AND lease_until < now() THEN 'lost'
            ELSE state END AS state,
       tasks, cpus, free_cpus, memory, free_memory, resources - 'quarantine' AS resources,
       free_resources - 'quarantine' AS free_resources, labels, shards, limits, last_seen
FROM sched.worker;

-- Service discovery.
CREATE OR REPLACE VIEW sched.endpoint AS
SELECT p.pool, p.name AS service, p.name || '-' || p.number AS instance, p.version, w.host, r.port,
       r.healthy AND r.stop IS NULL AND w.lease_until >= now() AS healthy, p.job_id, r.worker_id
FROM sched.replica p
JOIN sched.running r ON r.pool = p.pool AND r.job_id = p.job_id
JOIN sched.worker w ON w.pool = r.pool AND w.worker_id = r.worker_id;
