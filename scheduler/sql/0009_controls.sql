-- The controls of jobs, allocations with steps, and the rules of services and schedules.

-- Its names as a partition of Slurm. The first one is shown.
ALTER TABLE sched.pool ADD COLUMN IF NOT EXISTS names text[],
                       ADD COLUMN IF NOT EXISTS replica_starts int8;

-- conditions has the kind of each dependency that needs no success, by job id, and "singleton".
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS held bool,
                      ADD COLUMN IF NOT EXISTS conditions jsonb,
                      ADD COLUMN IF NOT EXISTS max_failures int8,
                      ADD COLUMN IF NOT EXISTS preemptible bool,
                      ADD COLUMN IF NOT EXISTS notify text,
                      ADD COLUMN IF NOT EXISTS notify_error text,
                      ADD COLUMN IF NOT EXISTS comment text,
                      ADD COLUMN IF NOT EXISTS service_version int4;
CREATE INDEX IF NOT EXISTS job_by_name ON sched.job (pool, name, job_id);
CREATE INDEX IF NOT EXISTS job_preemptible ON sched.job (pool, priority)
    WHERE preemptible AND state = 'running';

-- The keys of sched.check_controls.
ALTER TABLE sched.step ADD COLUMN IF NOT EXISTS controls jsonb;

-- failure or end. NULL is success.
ALTER TABLE sched.dependency ADD COLUMN IF NOT EXISTS kind text;

ALTER TABLE sched.request ADD COLUMN IF NOT EXISTS arguments jsonb;

-- A restricted entry may use only sched.allowed_workers. allowed is the result of a service's
-- placement condition, as of the count allowed_at of the pool's replica_starts.
ALTER TABLE sched.queue ADD COLUMN IF NOT EXISTS is_restricted bool,
                        ADD COLUMN IF NOT EXISTS allowed int4[],
                        ADD COLUMN IF NOT EXISTS allowed_at int8;

-- signals lists all that were sent to the attempt.
ALTER TABLE sched.running ADD COLUMN IF NOT EXISTS signals jsonb,
                          ADD COLUMN IF NOT EXISTS pmi_port int4;

ALTER TABLE sched.worker ADD COLUMN IF NOT EXISTS drain_reason text;

ALTER TABLE sched.cron ADD COLUMN IF NOT EXISTS overlap text,
                       ADD COLUMN IF NOT EXISTS missed text;

-- low_since: scale_by has asked for fewer replicas since then.
ALTER TABLE sched.service ADD COLUMN IF NOT EXISTS scale_by text,
                          ADD COLUMN IF NOT EXISTS min_replicas int4,
                          ADD COLUMN IF NOT EXISTS max_replicas int4,
                          ADD COLUMN IF NOT EXISTS cooldown_s float8,
                          ADD COLUMN IF NOT EXISTS low_since timestamptz,
                          ADD COLUMN IF NOT EXISTS scale_error text,
                          ADD COLUMN IF NOT EXISTS placement_error text,
                          ADD COLUMN IF NOT EXISTS reverts bool,
                          ADD COLUMN IF NOT EXISTS reverted_from int4;

-- The secret with which the members of a running gang know each other.
CREATE TABLE IF NOT EXISTS sched.gang_key (
    pool   int4 NOT NULL,
    job_id int8 NOT NULL,
    secret text NOT NULL,
    PRIMARY KEY (pool, job_id)
);

-- The messages about ended jobs that no worker has published yet.
CREATE TABLE IF NOT EXISTS sched.notice (
    pool     int4  NOT NULL,
    job_id   int8  NOT NULL,
    id       text  NOT NULL,
    payload  jsonb NOT NULL,
    failures int4  NOT NULL DEFAULT 0,
    PRIMARY KEY (pool, job_id, id)
);

-- A replica of an old version that runs until that version's workflows have ended.
CREATE TABLE IF NOT EXISTS sched.finisher (
    pool                int4 NOT NULL,
    name                text NOT NULL,
    version             int4 NOT NULL,
    job_id              int8 NOT NULL,
    application_version text NOT NULL,
    PRIMARY KEY (pool, name, version)
);

-- It has one more argument now.
DROP FUNCTION IF EXISTS
    sched.choose_worker(int4, timestamptz, text, int4, bool, int4, int8, jsonb, text[], int8);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
