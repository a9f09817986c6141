-- Dependencies on the tasks of arrays, and arrays whose tasks are gangs.

-- See jobs/task_dependencies.sql. A row stays until it is met.
CREATE TABLE IF NOT EXISTS sched.task_dependency (
    pool         int4 NOT NULL,
    job_id       int8 NOT NULL,
    task_index   int8 NOT NULL,  -- -1 if the whole job waits
    after_job_id int8 NOT NULL,
    after_index  int8 NOT NULL,
    kind         text NOT NULL,  -- success, failure or end
    PRIMARY KEY (pool, job_id, task_index, after_job_id, after_index, kind)
);
CREATE INDEX IF NOT EXISTS task_dependency_by_cause
    ON sched.task_dependency (pool, after_job_id, after_index, job_id);

-- The ranges of tasks whose followers have yet to see an end.
CREATE TABLE IF NOT EXISTS sched.task_backlog (
    pool          int4 NOT NULL,
    job_id        int8 NOT NULL,
    first_index   int8 NOT NULL,
    last_index    int8 NOT NULL,
    last_follower int8 NOT NULL,  -- of the first task: the followers up to this one have seen it
    PRIMARY KEY (pool, job_id, first_index)
);

-- See jobs/gang_arrays.sql. The array has members. Each of its gangs has array_id and array_index,
-- and the array's task has the gang_id of its latest gang.
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS members int4,
                      ADD COLUMN IF NOT EXISTS array_id int8,
                      ADD COLUMN IF NOT EXISTS array_index int8;
CREATE INDEX IF NOT EXISTS job_by_array ON sched.job (pool, array_id, array_index)
    WHERE array_id IS NOT NULL AND finished_at IS NULL;
ALTER TABLE sched.task ADD COLUMN IF NOT EXISTS gang_id int8;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
