-- Arrays whose tasks are gangs, as from `sbatch --nodes 2 --array 1-9`.
--
-- The array waits in the queue like any other, but its entries need room for all members. When a
-- task's turn comes, it becomes an ordinary gang with a job id of its own. Workers know only that
-- gang. The task is running until its gang has ended, also while the gang waits to start again.
--
-- The callers hold the pool's lock. No procedure may call itself, even indirectly: the kernel would
-- then no longer run its callers in one partition.

-- Gives a new gang the owner of its array. The access rules replace this.
CREATE OR REPLACE FUNCTION sched.inherit_owner(in_pool int4, in_job_id int8, in_array_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
END
$$;

-- Expands %A and %a in the name of a file, as in %3a. The worker expands all other placeholders.
CREATE OR REPLACE FUNCTION sched.name_array_file(in_pattern text, in_slurm_id int8, in_index int8)
RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    name  text := '';
    rest  text := in_pattern;
    part  text;
    value text;
BEGIN
    WHILE rest <> '' LOOP
        part := coalesce(substring(rest FROM '^%[0-9]{0,9}[^0-9]'), substring(rest FROM '^.[^%]*'));
        rest := substr(rest, length(part) + 1);
        IF part ~ '^%[0-9]{0,9}[Aa]$' THEN
            value := CASE right(part, 1) WHEN 'A' THEN in_slurm_id ELSE in_index END;
            part := lpad(value, greatest(length(value),
                least(('0' || substr(part, 2, length(part) - 2))::int4, 10)), '0');
        END IF;
        name := name || part;
    END LOOP;
    RETURN CASE WHEN in_pattern IS NOT NULL THEN name END;
END
$$;

-- What the gang of one task runs: the array's specification, with the task's variables and files.
CREATE OR REPLACE FUNCTION sched.gang_spec(in_pool int4, in_array_id int8, in_index int8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    spec jsonb := (SELECT l.spec::jsonb FROM sched.launch l
                   WHERE l.pool = in_pool AND l.job_id = in_array_id AND l.step = 0);
    id   int8 := coalesce((SELECT s.id FROM sched.slurm_id s WHERE s.pool = in_pool
                           AND s.job_id = in_array_id AND s.task_index = -1),
                          in_pool * 1000000000::int8 + in_array_id);
    env  jsonb := coalesce(spec -> 'env', '{}');
    shared text[];
BEGIN
    -- A gang empties its files, unless it is told that other tasks write them too.
    shared := ARRAY(SELECT stream FROM unnest(ARRAY['stdout', 'stderr']) AS u (stream)
                    WHERE replace(spec ->> stream, '%%', '') !~ '%[0-9]*[ajJ]|^/dev/null$');
    IF cardinality(shared) > 0 THEN
        env := env || jsonb_build_object('DBOS_TASK_OPEN_MODE', 'append', 'DBOS_TASK_OWN_OUTPUT',
            CASE WHEN cardinality(shared) = 1 AND env ->> 'DBOS_TASK_OPEN_MODE' IS DISTINCT FROM 'append'
                 THEN CASE shared[1] WHEN 'stdout' THEN 'stderr' ELSE 'stdout' END END);
    END IF;
    RETURN (spec || jsonb_strip_nulls(jsonb_build_object(
        'stdout', sched.name_array_file(spec ->> 'stdout', id, in_index),
        'stderr', sched.name_array_file(spec ->> 'stderr', id, in_index),
        'env', env || jsonb_build_object(
            'SLURM_ARRAY_JOB_ID', id::text, 'SLURM_ARRAY_TASK_ID', in_index::text,
            'DBOS_TASK_INPUT', sched.name_array_file(env ->> 'DBOS_TASK_INPUT', id, in_index)))))::text;
END
$$;

-- Turns the first task of a queue entry into a queued gang, and returns the gang's id. The gang
-- uses the array's stored environment.
CREATE OR REPLACE FUNCTION sched.add_gang(
    in_pool int4, in_now timestamptz, in_array_id int8, in_entry int8, in_members int4)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    id int8 := sched.next_job_id(in_pool, in_now);
    t  record;
BEGIN
    PERFORM sched.number_task(in_pool, in_array_id, in_entry, 'sbatch');
    SELECT x.first_index, x.attempts INTO t FROM sched.task x
    WHERE x.pool = in_pool AND x.job_id = in_array_id AND x.task_index = in_entry;
    IF t.first_index < in_entry THEN
        UPDATE sched.task x SET first_index = x.first_index + x.stride
        WHERE x.pool = in_pool AND x.job_id = in_array_id AND x.task_index = in_entry;
        INSERT INTO sched.task (pool, job_id, task_index, first_index, state, attempts, gang_id)
        VALUES (in_pool, in_array_id, t.first_index, t.first_index, 'running', 1, id);
        UPDATE sched.queue q SET tasks = q.tasks - in_members, queued_at = in_now
        WHERE q.pool = in_pool AND q.job_id = in_array_id AND q.task_index = in_entry;
    ELSE
        UPDATE sched.task x SET state = 'running', attempts = x.attempts + 1, gang_id = id
        WHERE x.pool = in_pool AND x.job_id = in_array_id AND x.task_index = in_entry;
        DELETE FROM sched.queue q
        WHERE q.pool = in_pool AND q.job_id = in_array_id AND q.task_index = in_entry;
    END IF;
    UPDATE sched.job j SET state = 'running', running = j.running + 1,
                           started_at = coalesce(j.started_at, in_now)
    WHERE j.pool = in_pool AND j.job_id = in_array_id;
    INSERT INTO sched.job (pool, job_id, name, user_name, kind, priority, shard, tasks, submitted_at,
                           preemptible, comment, slurm_origin, array_id, array_index)
    SELECT in_pool, id, j.name, j.user_name, 'gang', j.priority, j.shard, in_members, j.submitted_at,
           j.preemptible, j.comment, j.slurm_origin, in_array_id, t.first_index
    FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_array_id;
    INSERT INTO sched.step (pool, job_id, step, command, cwd, cpus, memory, resources, labels,
                            time_limit_s, retries, requeue, branch, controls)
    SELECT in_pool, id, 0, s.command, s.cwd, s.cpus, s.memory, s.resources, s.labels,
           s.time_limit_s, s.retries, s.requeue, s.branch, s.controls
    FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_array_id AND s.step = 0;
    -- The access rules mark each inserted specification as owned, but the array's mark must count.
    INSERT INTO sched.launch (pool, job_id, step, spec) VALUES (in_pool, id, 0, '{}');
    UPDATE sched.launch l SET spec = sched.gang_spec(in_pool, in_array_id, t.first_index)
    WHERE l.pool = in_pool AND l.job_id = id AND l.step = 0;
    PERFORM sched.inherit_owner(in_pool, id, in_array_id);
    INSERT INTO sched.task (pool, job_id, task_index, first_index, state, attempts)
    SELECT in_pool, id, i, i, 'pending', t.attempts FROM generate_series(0, in_members - 1) i;
    PERFORM sched.enqueue(in_pool, in_now, id, 0, NULL);
    RETURN id;
END
$$;

-- As sched.start_tasks, for an entry of such an array. It counts the members as started tasks.
CREATE OR REPLACE FUNCTION sched.start_gangs(
    in_pool int4, in_now timestamptz, in_alive timestamptz, in_job_id int8, in_task_index int8,
    in_estimate_s float8, in_placement text, in_shard int4, in_late bool, in_limit int4,
    OUT started int4, OUT blocked bool)
LANGUAGE plpgsql AS $$
DECLARE
    q      record;
    gang   int8;
    result record;
BEGIN
    started := 0;
    blocked := false;
    WHILE started < in_limit LOOP
        SELECT x.members, x.user_name, x.cpus, x.is_throttled INTO q FROM sched.queue x
        WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index AND x.hold = '';
        EXIT WHEN NOT FOUND;
        EXIT WHEN sched.quota_slots(in_pool, q.user_name, q.cpus) < q.members;
        blocked := sched.lacks_room(in_pool, in_alive, in_job_id, in_task_index, in_shard, in_late);
        EXIT WHEN blocked;
        gang := sched.add_gang(in_pool, in_now, in_job_id, in_task_index, q.members);
        IF q.is_throttled THEN
            PERFORM sched.apply_throttle(in_pool, in_job_id);
        END IF;
        UPDATE sched.pool p SET reserved_job_id = NULL WHERE p.pool = in_pool
            AND p.reserved_job_id = in_job_id AND p.reserved_task_index = in_task_index;
        SELECT * INTO result FROM sched.start_tasks(in_pool, in_now, in_alive, gang, 0, in_estimate_s,
                                                    in_placement, in_shard, in_late, in_limit);
        EXIT WHEN result.started = 0;
        started := started + result.started;
    END LOOP;
END
$$;

-- Passes the end of a gang on to its array.
CREATE OR REPLACE FUNCTION sched.end_gang(in_pool int4, in_now timestamptz, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    g record;
    j record;
BEGIN
    SELECT x.array_id, x.array_index, x.state, t.attempts INTO g FROM sched.job x, sched.task t
    WHERE x.pool = in_pool AND x.job_id = in_job_id
      AND t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = 0;
    UPDATE sched.task t SET state = g.state, attempts = greatest(t.attempts, g.attempts)
    WHERE t.pool = in_pool AND t.job_id = g.array_id AND t.task_index = g.array_index
      AND t.gang_id = in_job_id AND t.state = 'running';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    UPDATE sched.job x SET running = x.running - 1,
        succeeded = x.succeeded + (g.state = 'succeeded')::int4,
        failed = x.failed + (g.state = 'failed')::int4,
        cancelled = x.cancelled + (g.state = 'cancelled')::int4,
        aborted = x.aborted + (g.state = 'aborted')::int4
    WHERE x.pool = in_pool AND x.job_id = g.array_id
    RETURNING x.throttle, x.failed >= x.max_failures AS has_failed INTO j;
    IF j.throttle IS NOT NULL THEN
        PERFORM sched.apply_throttle(in_pool, g.array_id);
    END IF;
    IF j.has_failed AND NOT sched.is_being_dropped(in_pool, g.array_id) THEN
        PERFORM sched.drop_unstarted(in_pool, g.array_id, 'aborted');
    END IF;
    PERFORM sched.defer_task_followers(in_pool, g.array_id, g.array_index, g.array_index);
    PERFORM sched.derive_state(in_pool, in_now, g.array_id);
END
$$;

-- Applies an action of sched.control to the gangs of an array that have not ended.
CREATE OR REPLACE FUNCTION sched.control_gangs(
    in_pool int4, in_now timestamptz, in_array_id int8, in_action text, in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r    record;
    gang int8;
BEGIN
    FOR r IN SELECT * FROM sched.task_ranges(in_arguments -> 'tasks') LOOP
        FOR gang IN SELECT j.job_id FROM sched.job j
                    WHERE j.pool = in_pool AND j.array_id = in_array_id AND j.array_id IS NOT NULL
                      AND j.finished_at IS NULL AND j.array_index BETWEEN r.low AND r.high
                      AND (j.cancelled_at IS NULL OR in_action = 'signal')
        LOOP
            IF in_action = 'cancel tasks' THEN
                PERFORM sched.cancel_job(in_pool, in_now, gang);
            ELSE
                PERFORM sched.apply_action(in_pool, in_now, gang, in_action,
                                           in_arguments - ARRAY['tasks', 'throttle', 'at']);
            END IF;
        END LOOP;
    END LOOP;
END
$$;

-- Refuses to run a gang again that has ended, because its array has moved on.
CREATE OR REPLACE FUNCTION sched.refuse_ended_gang(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j record;
BEGIN
    SELECT x.array_id, x.array_index INTO j FROM sched.job x WHERE x.pool = in_pool
        AND x.job_id = in_job_id AND x.array_id IS NOT NULL AND x.finished_at IS NOT NULL;
    IF FOUND THEN
        RAISE EXCEPTION 'job % has run task % of the array %; retry or requeue that array instead',
            in_job_id, j.array_index, j.array_id USING ERRCODE = '55000';
    END IF;
END
$$;
