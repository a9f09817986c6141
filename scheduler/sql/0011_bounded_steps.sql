-- Large operations in bounded steps, throttled jobs in shared lanes, and stored ids for Slurm.
--
--   S6  The work under a pool's lock does not grow with the number of jobs that wait.

-- fit_round counts the changes of the workers after which an unfit entry may fit. preempt_offset
-- is the number of entries for which the last calls of sched.preempt have found no room.
ALTER TABLE sched.pool ADD COLUMN IF NOT EXISTS fit_round int8 NOT NULL DEFAULT 0,
                       ADD COLUMN IF NOT EXISTS preempt_offset int4 NOT NULL DEFAULT 0,
                       ADD COLUMN IF NOT EXISTS admitted_requests int8 NOT NULL DEFAULT 0,
                       ADD COLUMN IF NOT EXISTS slurm_cursor int4 NOT NULL DEFAULT 0;

-- admission orders the jobs as they entered the pool, which the ids from explicit transactions do
-- not. It is last_job_id + admitted_requests of that moment, and NULL before. slurm_origin is
-- sbatch, or script for any other job whose tasks get Slurm's variables.
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS admission int8,
                      ADD COLUMN IF NOT EXISTS slurm_origin text;
UPDATE sched.job j SET admission = j.job_id
WHERE j.finished_at IS NULL AND j.admission IS NULL
  AND (j.pool, j.job_id) NOT IN (SELECT r.pool, r.job_id FROM sched.request r WHERE r.action = 'admit');
CREATE INDEX IF NOT EXISTS job_by_admission ON sched.job (pool, user_name, name, admission)
    WHERE finished_at IS NULL;

-- An entry with is_throttled may have the hold 'throttle'. fit_round is the pool's at the moment
-- when the entry got the hold 'unfit'.
ALTER TABLE sched.queue ADD COLUMN IF NOT EXISTS is_throttled bool,
                        ADD COLUMN IF NOT EXISTS fit_round int8 NOT NULL DEFAULT 0;
CREATE INDEX IF NOT EXISTS queue_throttled ON sched.queue (pool, job_id, hold, lane, task_index)
    WHERE is_throttled;
CREATE INDEX IF NOT EXISTS queue_unfit ON sched.queue (pool, fit_round, job_id, task_index)
    WHERE hold = 'unfit';

-- The jobs for which jobs/backlog.sql has work left.
CREATE TABLE IF NOT EXISTS sched.backlog (
    pool          int4        NOT NULL,
    job_id        int8        NOT NULL,
    queued_at     timestamptz NOT NULL,
    drop_as       text,                  -- the state that the job's queued tasks are to get
    last_follower int8        NOT NULL,  -- the followers up to this one have seen the job's end
    PRIMARY KEY (pool, job_id)
);
CREATE INDEX IF NOT EXISTS backlog_by_time ON sched.backlog (pool, queued_at);

-- See jobs/slurm_ids.sql.
CREATE TABLE IF NOT EXISTS sched.slurm_id (
    pool       int4 NOT NULL,
    job_id     int8 NOT NULL,
    task_index int8 NOT NULL,  -- -1 for the job itself
    id         int8 NOT NULL,
    PRIMARY KEY (pool, job_id, task_index)
);
CREATE UNIQUE INDEX IF NOT EXISTS slurm_id_by_id ON sched.slurm_id (pool, id);

DROP FUNCTION IF EXISTS sched.abort_jobs(int4, timestamptz, int8[]);
DROP FUNCTION IF EXISTS sched.abort_queued(int4, int8);
DROP FUNCTION IF EXISTS sched.release_followers(int4, timestamptz, int8[], text);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
