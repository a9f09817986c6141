-- Ids of 32 bits for Slurm's commands and variables.
--
-- Most ids are computed, as src/jobs/slurm.rs describes. A job or a task whose computed id would be
-- too large, or ambiguous, gets a stored one as well. Each pool has 4,000,000 of these, so it needs
-- no other partition to assign one. As in Slurm, they are used again after the last.
--
-- The callers hold the pool's lock.

-- in_task_index is -1 for the job itself.
CREATE OR REPLACE FUNCTION sched.store_slurm_id(in_pool int4, in_job_id int8, in_task_index int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    -- The other pools are no partitions, so no command looks for their ids.
    base   int8 := 1501000000
        + 5000000 * (CASE WHEN in_pool BETWEEN 0 AND 99 THEN in_pool ELSE -1 END);
    number int8;
    holder record;
BEGIN
    FOR i IN 1 .. 4000000 LOOP
        UPDATE sched.pool p SET slurm_cursor = (p.slurm_cursor + 1) % 4000000
        WHERE p.pool = in_pool RETURNING base + p.slurm_cursor INTO number;
        SELECT s.job_id, s.task_index INTO holder FROM sched.slurm_id s
        WHERE s.pool = in_pool AND s.id = number;
        IF FOUND THEN
            CONTINUE WHEN EXISTS (
                SELECT 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = holder.job_id
                AND j.finished_at IS NULL AND holder.task_index < 0
            ) OR EXISTS (
                SELECT 1 FROM sched.task t WHERE t.pool = in_pool AND t.job_id = holder.job_id
                AND t.task_index = holder.task_index AND t.state IN ('pending', 'running'));
            DELETE FROM sched.slurm_id s WHERE s.pool = in_pool AND s.id = number;
        END IF;
        INSERT INTO sched.slurm_id (pool, job_id, task_index, id)
        VALUES (in_pool, in_job_id, in_task_index, number);
        RETURN;
    END LOOP;
END
$$;

-- Stores an id for a new job if it needs one. The stored ids lie among those that pool 1 would
-- compute from its job 495,000,000 on.
CREATE OR REPLACE FUNCTION sched.number_job(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_job_id > 4294967295 OR in_pool BETWEEN 0 AND 99 AND (in_job_id >= 1000000000
        OR in_pool * 1000000000::int8 + in_job_id > 4294967295
        OR in_pool = 1 AND in_job_id >= 495000000)
    THEN
        PERFORM sched.store_slurm_id(in_pool, in_job_id, -1);
    END IF;
END
$$;

-- The same for the first task of a row of an array, which is about to start.
CREATE OR REPLACE FUNCTION sched.number_task(
    in_pool int4, in_job_id int8, in_row_index int8, in_origin text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    first int8;
BEGIN
    SELECT t.first_index INTO first FROM sched.task t
    WHERE t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = in_row_index;
    IF in_origin = 'script' AND first < 10000000
        AND least(in_job_id, 1000) * 10000000 + first <= 4294967295
    THEN
        RETURN;
    END IF;
    PERFORM 1 FROM sched.slurm_id s
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index = first;
    IF NOT FOUND THEN
        PERFORM sched.store_slurm_id(in_pool, in_job_id, first);
    END IF;
END
$$;

-- Adds a task's stored ids to the specification that its worker gets.
CREATE OR REPLACE FUNCTION sched.with_slurm_ids(
    in_pool int4, in_job_id int8, in_task_index int8, in_spec text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    j record;
BEGIN
    -- The gang of an array has the id of the array's task.
    SELECT coalesce(x.array_id, in_job_id) AS job_id, coalesce(x.array_index, -1) AS task_index INTO j
    FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    RETURN concat('{"stored_ids": ', jsonb_build_object(
        'job', (SELECT s.id FROM sched.slurm_id s
                WHERE s.pool = in_pool AND s.job_id = j.job_id AND s.task_index = j.task_index),
        'task', (SELECT s.id FROM sched.slurm_id s
                 WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.task_index = in_task_index)
    )::text, ', ', substr(in_spec, 2));
END
$$;
