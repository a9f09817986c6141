-- What workers see of their tasks' processes. See jobs/processes.sql.

ALTER TABLE sched.worker ADD COLUMN IF NOT EXISTS hostname text, ADD COLUMN IF NOT EXISTS is_stopping bool;

CREATE TABLE IF NOT EXISTS sched.process (
    pool         int4   NOT NULL,
    worker_id    int4   NOT NULL,
    job_id       int8   NOT NULL,
    task_index   int8   NOT NULL,
    attempt      int4   NOT NULL,
    pid          int4   NOT NULL,  -- 0 for the sum of the omitted processes
    parent_pid   int4,
    name         text,
    command      text,
    state        text,
    threads      int4   NOT NULL,
    cpu_s        float8 NOT NULL,
    cpu_percent  float8 NOT NULL,
    memory_bytes int8   NOT NULL,
    started_at   timestamptz,
    omitted      int4,
    PRIMARY KEY (pool, worker_id, job_id, task_index, attempt, pid)
);

-- An open file or a listening socket.
CREATE TABLE IF NOT EXISTS sched.descriptor (
    pool       int4        NOT NULL,
    worker_id  int4        NOT NULL,
    job_id     int8        NOT NULL,
    task_index int8        NOT NULL,
    attempt    int4        NOT NULL,
    pid        int4        NOT NULL,  -- 0 for the count of the omitted descriptors
    fd         int4        NOT NULL,
    changed_at timestamptz NOT NULL,
    local_path text,
    mode       text,
    inode      int8,
    user_name  text,                  -- this and the next two: for a file on a mount of the cluster
    path       text,
    in_branch  bool,
    locks      jsonb,                 -- the locks that Linux holds or queues for a local file
    protocol   text,
    address    text,
    port       int4,
    omitted    int4,
    PRIMARY KEY (pool, worker_id, job_id, task_index, attempt, pid, fd)
);
CREATE INDEX IF NOT EXISTS descriptor_with_locks ON sched.descriptor (pool, job_id) WHERE locks IS NOT NULL;

DO $$
BEGIN
    ALTER TABLE sched.process SET (dbos.cluster_local = true);
    ALTER TABLE sched.descriptor SET (dbos.cluster_local = true);
EXCEPTION
    -- The option needs a superuser and the default database. PostgreSQL lacks it.
    WHEN invalid_parameter_value OR insufficient_privilege THEN
        NULL;
END
$$;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
