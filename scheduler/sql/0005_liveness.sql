-- Requests from explicit transactions, leases that need no pool lock, workers that share a machine,
-- and the order in which a service's versions were deployed.
--
-- S3 now covers the pool's queue, workers and running jobs. A service or a schedule is guarded by
-- its own row. The new invariant is:
--   S4  A user's procedure in an explicit transaction locks no row for which a worker would wait.

-- With this lock, the read of last_job_id below cannot conflict with the workers.
-- The block lets the file load outside a transaction too.
DO $$ BEGIN LOCK TABLE sched.pool IN EXCLUSIVE MODE; END $$;

-- What an explicit transaction has asked for. jobs/requests.sql applies it after the commit.
CREATE TABLE IF NOT EXISTS sched.request (
    pool         int4        NOT NULL,
    requested_at timestamptz NOT NULL,
    job_id       int8        NOT NULL,
    action       text        NOT NULL,  -- admit, cancel or retry
    after        int8[],                -- the dependencies of a job to admit
    PRIMARY KEY (pool, requested_at, job_id, action)
);

-- A job that an explicit transaction submits has the id 1000 * nextval.
CREATE SEQUENCE IF NOT EXISTS sched.job_thousands MINVALUE 0;
SELECT setval('sched.job_thousands', greatest(
    (SELECT s.last_value FROM sched.job_thousands s),
    (SELECT max(p.last_job_id) / 1000 FROM sched.pool p)));

-- The lease that sched.renew has granted. A worker has a row while it is ready or draining, and is
-- lost when both this lease and the one in sched.worker have run out.
CREATE TABLE IF NOT EXISTS sched.lease (
    pool        int4        NOT NULL,
    worker_id   int4        NOT NULL,
    lease_until timestamptz NOT NULL DEFAULT '-infinity',
    PRIMARY KEY (pool, worker_id)
);

-- Workers with the same machine share its cpus and memory. Once there are two of them, they have
-- a common budget_id, which is the id of the first.
ALTER TABLE sched.worker ADD COLUMN IF NOT EXISTS machine text,
                         ADD COLUMN IF NOT EXISTS budget_id int4,
                         ADD COLUMN IF NOT EXISTS unix_user text;
CREATE INDEX IF NOT EXISTS worker_by_budget ON sched.worker (pool, budget_id)
    WHERE budget_id IS NOT NULL;

INSERT INTO sched.lease (pool, worker_id)
SELECT w.pool, w.worker_id FROM sched.worker w WHERE w.state IN ('ready', 'draining')
ON CONFLICT DO NOTHING;

-- The dependency whose end has aborted the job.
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS aborted_by int8;

-- replaces is the version that was current when this one was created. Both columns are NULL for a
-- version that is older than this migration.
ALTER TABLE sched.service_version ADD COLUMN IF NOT EXISTS replaces int4,
                                  ADD COLUMN IF NOT EXISTS created_at timestamptz;

-- It has one more argument now.
DROP FUNCTION IF EXISTS
    sched.choose_worker(int4, timestamptz, text, int4, bool, int4, int8, jsonb, text[]);

-- The procedures follow in this transaction. Nodes of release 0.1 would compile each with all that
-- it calls, for long enough to lose their leaderships.
SET LOCAL check_function_bodies = off;
