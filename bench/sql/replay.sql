-- Replays a trace in virtual time through the scheduler's own procedures.

-- Gives a new pool one worker whose lease outlasts the trace, and shows policies the whole queue.
CREATE OR REPLACE FUNCTION sched.replay_prepare(in_pool int4, in_cpus int4)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.pool p SET lane_window = 1000000 WHERE p.pool = in_pool;
    PERFORM sched.join(in_pool, jsonb_build_object('cpus', in_cpus, 'memory', 0));
    UPDATE sched.worker w SET lease_until = 'infinity' WHERE w.pool = in_pool;
END
$$;

-- Ends and submits jobs at one moment, schedules, and returns the jobs that have started.
CREATE OR REPLACE FUNCTION sched.replay_step(
    in_pool int4, in_now_s float8, in_ended int8[], in_submitted jsonb)
RETURNS int8[] LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := to_timestamp(in_now_s);
    id      int8;
    spec    jsonb;
    seen    int8;
BEGIN
    PERFORM sched.lock_pool(in_pool);
    SELECT w.serial INTO seen FROM sched.worker w WHERE w.pool = in_pool AND w.worker_id = 1;
    FOREACH id IN ARRAY in_ended LOOP
        PERFORM sched.end_attempt(in_pool, at_time, 1, id, 0, 1, 'exit', 0);
        PERFORM sched.bench_remove_job(in_pool, id);
    END LOOP;
    FOR spec IN SELECT e FROM jsonb_array_elements(in_submitted) e LOOP
        -- The ids are consecutive, unlike those of sched.add_job.
        UPDATE sched.pool p SET last_job_id = p.last_job_id + 1 WHERE p.pool = in_pool
        RETURNING p.last_job_id INTO id;
        PERFORM sched.write_job(in_pool, at_time, id, spec, false);
        PERFORM sched.admit_job(in_pool, at_time, id, NULL);
    END LOOP;
    WHILE sched.dispatch(in_pool, at_time) >= 256 LOOP
    END LOOP;
    RETURN ARRAY(SELECT r.job_id FROM sched.running r
                 WHERE r.pool = in_pool AND r.worker_id = 1 AND r.serial > seen);
END
$$;

-- A baseline from the literature (Tsafrir, Etsion and Feitelson, 2007): backfills the shortest
-- first, by the mean of the user's last two run times.
CREATE OR REPLACE FUNCTION sched.policy_last_two(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, least((a.last_s + a.previous_s) / 2, c.time_limit_s),
           least((a.last_s + a.previous_s) / 2, c.time_limit_s), 'pack', NULL::int4
    FROM sched.candidates(in_pool) c
    JOIN sched.account a ON a.pool = in_pool AND a.user_name = c.user_name
    ORDER BY c.priority DESC, c.job_id, c.task_index
$$;
