-- What an owner does to a submitted job: hold, release, modify, signal, requeue, and cancel tasks.
--
-- Each is an action with arguments. It is checked at once, and applied under the pool's lock. In an
-- explicit transaction that happens after the commit (S4).

CREATE OR REPLACE FUNCTION sched.check_signal(in_number int4, in_to text)
RETURNS jsonb LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(in_number BETWEEN 1 AND 31, 'a signal has a number from 1 to 31');
    PERFORM sched.require(coalesce(in_to, 'first') IN ('first', 'steps', 'all'),
        'a signal goes to first, steps or all');
    RETURN jsonb_build_object('number', in_number, 'to', coalesce(in_to, 'first'));
END
$$;

CREATE OR REPLACE FUNCTION sched.check_changes(in_pool int4, in_job_id int8, in_changes jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c record;
    j record;
BEGIN
    PERFORM sched.check_keys(in_changes, ARRAY['name', 'comment', 'priority', 'throttle', 'at',
        'time_limit_s', 'retries', 'cpus', 'memory']);
    SELECT * INTO c FROM jsonb_to_record(in_changes) AS x (name text, comment text, priority int4,
        throttle int4, at timestamptz, time_limit_s float8, retries int4, cpus int4, memory int8);
    SELECT x.kind, CASE x.kind WHEN 'gang' THEN x.tasks ELSE coalesce(x.members, 1) END AS members,
           s.controls, q.priority, q.cpus INTO j FROM sched.job x
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0
    LEFT JOIN sched.quota q ON q.pool = in_pool AND q.user_name = sched.quota_key(in_pool, x.user_name)
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    PERFORM sched.require(false, x.message) FROM (VALUES
        (in_changes <> '{}', 'there is nothing to change'),
        (length(c.name) <= 255, 'a name has at most 255 characters'),
        (length(c.comment) <= 4096, 'a comment has at most 4096 characters'),
        (c.throttle IS NULL OR c.throttle >= 1 AND j.kind <> 'gang',
            'the throttle must be at least 1, and a gang has none'),
        (isfinite(c.at), 'the start time must be finite'),
        (c.time_limit_s BETWEEN 0.001 AND 1e9, 'the time limit must be from 1 ms to 30 years'),
        (c.retries BETWEEN 0 AND 1000, 'retries must be from 0 to 1000'),
        (c.cpus BETWEEN 1 AND 1000000, 'cpus must be from 1 to 1000000'),
        (c.cpus IS NULL OR NOT j.controls ? 'slurm', 'the cpus of a job from sbatch are fixed'),
        (c.memory BETWEEN 0 AND 1000000000000000000, 'memory must be a number of bytes')
    ) AS x (holds, message) WHERE NOT x.holds;
    IF c.priority > j.priority OR c.cpus * j.members > j.cpus THEN
        RAISE EXCEPTION 'the change exceeds the quota % of the job''s user',
            CASE WHEN c.priority > j.priority THEN 'priority' ELSE 'cpus' END USING ERRCODE = '53400';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.check_control(
    in_pool int4, in_job_id int8, in_action text, in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    j record;
BEGIN
    PERFORM sched.require(jsonb_typeof(in_arguments) = 'object'
        AND in_action IN ('hold', 'release', 'modify', 'signal', 'requeue', 'cancel tasks'),
        'expected an action and a JSON object');
    PERFORM sched.require_job(in_pool, in_job_id);
    SELECT x.kind, x.state, x.started_at, x.finished_at INTO j FROM sched.job x
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    PERFORM sched.require(j.kind <> 'service' OR in_action IN ('signal', 'requeue') AND j.state = 'running',
        'the job is a replica; change its service instead');
    PERFORM sched.require(false, 'an interactive job cannot run again') FROM sched.step s
    WHERE in_action = 'requeue' AND s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0
      AND s.controls ->> 'steps' = 'client';
    PERFORM sched.refuse_ended_gang(in_pool, in_job_id) WHERE in_action = 'requeue';
    IF (CASE in_action WHEN 'requeue' THEN j.started_at IS NULL WHEN 'signal' THEN j.state <> 'running'
                       WHEN 'cancel tasks' THEN false ELSE j.finished_at IS NOT NULL END) THEN
        RAISE EXCEPTION 'cannot % job %, whose state is %', in_action, in_job_id, j.state
            USING ERRCODE = '55000';
    ELSIF in_action = 'modify' THEN
        PERFORM sched.check_changes(in_pool, in_job_id, in_arguments);
    ELSIF in_action = 'signal' THEN
        PERFORM sched.check_signal((in_arguments ->> 'number')::int4, in_arguments ->> 'to');
    ELSIF j.kind = 'gang' THEN
        PERFORM sched.require(in_arguments ->> 'tasks' IS NULL AND in_action <> 'cancel tasks',
            'the members of a gang stop only together');
    END IF;
    IF in_arguments ->> 'tasks' IS NOT NULL AND NOT EXISTS (
        SELECT 1 FROM sched.task_ranges(in_arguments -> 'tasks') r CROSS JOIN LATERAL (
            SELECT x.task_index, x.first_index, x.stride FROM sched.task x WHERE x.pool = in_pool
            AND x.job_id = in_job_id AND x.task_index >= r.low ORDER BY x.task_index LIMIT 1) t
        WHERE greatest(t.first_index, r.low + (t.task_index - r.low) % t.stride) <= r.high)
    THEN
        RAISE EXCEPTION 'job % has no such task', in_job_id USING ERRCODE = 'P0002';
    END IF;
END
$$;

-- Running attempts get only a new time limit. A null removes that limit, the throttle or the start time.
CREATE OR REPLACE FUNCTION sched.apply_changes(in_pool int4, in_job_id int8, in_changes jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    SELECT * INTO c FROM jsonb_to_record(in_changes) AS x (name text, comment text, priority int4,
        throttle int4, at timestamptz, time_limit_s float8, retries int4, cpus int4, memory int8);
    UPDATE sched.job j SET name = coalesce(c.name, j.name), comment = coalesce(c.comment, j.comment),
        priority = coalesce(c.priority, j.priority),
        throttle = CASE WHEN in_changes ? 'throttle' THEN c.throttle ELSE j.throttle END,
        not_before = CASE WHEN in_changes ? 'at' THEN c.at ELSE j.not_before END
    WHERE j.pool = in_pool AND j.job_id = in_job_id;
    UPDATE sched.step s SET cpus = coalesce(c.cpus, s.cpus), memory = coalesce(c.memory, s.memory),
        retries = coalesce(c.retries, s.retries),
        time_limit_s = CASE WHEN in_changes ? 'time_limit_s' THEN c.time_limit_s ELSE s.time_limit_s END
    WHERE s.pool = in_pool AND s.job_id = in_job_id
      AND in_changes ?| ARRAY['cpus', 'memory', 'retries', 'time_limit_s'];
    IF in_changes ? 'time_limit_s' THEN
        UPDATE sched.running r SET time_limit_s = c.time_limit_s
        WHERE r.pool = in_pool AND r.job_id = in_job_id;
        PERFORM sched.give_orders(in_pool, in_job_id, 0, 9223372036854775807, NULL, NULL);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION sched.apply_action(
    in_pool int4, in_now timestamptz, in_job_id int8, in_action text, in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r record;
    q record;
BEGIN
    UPDATE sched.pool p SET reserved_job_id = NULL WHERE p.pool = in_pool AND p.reserved_job_id = in_job_id;
    IF in_action = 'modify' THEN
        PERFORM sched.apply_changes(in_pool, in_job_id, in_arguments);
    ELSIF in_action IN ('hold', 'release') THEN
        UPDATE sched.job j SET held = nullif(in_action = 'hold', false)
        WHERE j.pool = in_pool AND j.job_id = in_job_id;
    ELSE
        FOR r IN SELECT * FROM sched.task_ranges(in_arguments -> 'tasks') LOOP
            CASE in_action
                WHEN 'signal' THEN PERFORM sched.give_orders(in_pool, in_job_id, r.low, r.high, NULL,
                    sched.check_signal((in_arguments ->> 'number')::int4, in_arguments ->> 'to'));
                WHEN 'requeue' THEN PERFORM sched.requeue_range(in_pool, in_now, in_job_id, r.low, r.high);
                ELSE PERFORM sched.cancel_range(in_pool, in_now, in_job_id, r.low, r.high);
            END CASE;
        END LOOP;
        RETURN;
    END IF;
    -- The lane and the hold of an entry follow from the job.
    FOR q IN DELETE FROM sched.queue x WHERE x.pool = in_pool AND x.job_id = in_job_id
             RETURNING x.task_index, x.queued_at
    LOOP
        PERFORM sched.enqueue(in_pool, in_now, in_job_id, q.task_index, CASE
            WHEN in_action = 'modify' AND in_arguments ? 'at' THEN (in_arguments ->> 'at')::timestamptz
            ELSE q.queued_at END);
    END LOOP;
END
$$;

-- Applies an action to a job, and to the gangs of its tasks.
CREATE OR REPLACE FUNCTION sched.apply_control(
    in_pool int4, in_now timestamptz, in_job_id int8, in_action text, in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control_gangs(in_pool, in_now, in_job_id, in_action, in_arguments);
    PERFORM sched.apply_action(in_pool, in_now, in_job_id, in_action, in_arguments);
END
$$;

CREATE OR REPLACE FUNCTION sched.control(
    in_pool int4, in_proof uuid, in_job_id int8, in_action text, in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
BEGIN
    PERFORM sched.authorize(in_pool, in_proof, in_job_id);
    PERFORM sched.check_starter(in_pool, in_job_id) WHERE in_action NOT IN ('hold', 'cancel tasks');
    IF sched.in_explicit_transaction() THEN
        PERFORM sched.check_control(in_pool, in_job_id, in_action, in_arguments);
        -- The worker that applies it has another time zone.
        IF in_arguments ? 'at' THEN
            in_arguments := in_arguments || jsonb_build_object('at', (in_arguments ->> 'at')::timestamptz);
        END IF;
        INSERT INTO sched.request (pool, requested_at, job_id, action, arguments)
        VALUES (in_pool, clock_timestamp(), in_job_id, in_action, in_arguments);
        RETURN;
    END IF;
    at_time := sched.lock_pool(in_pool);
    PERFORM sched.apply_requests(in_pool, at_time, in_job_id);
    PERFORM sched.check_control(in_pool, in_job_id, in_action, in_arguments);
    PERFORM sched.apply_control(in_pool, at_time, in_job_id, in_action, in_arguments);
    PERFORM sched.dispatch(in_pool, at_time);
END
$$;

CREATE OR REPLACE FUNCTION sched.hold(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'hold', '{}');
END
$$;

CREATE OR REPLACE FUNCTION sched.release(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'release', '{}');
END
$$;

CREATE OR REPLACE FUNCTION sched.modify(in_pool int4, in_job_id int8, in_changes jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'modify', in_changes);
END
$$;

CREATE OR REPLACE FUNCTION sched.cancel_tasks(in_pool int4, in_job_id int8, in_tasks jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'cancel tasks',
                          jsonb_build_object('tasks', in_tasks));
END
$$;

CREATE OR REPLACE FUNCTION sched.requeue(in_pool int4, in_job_id int8, in_tasks jsonb DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'requeue',
                          jsonb_build_object('tasks', in_tasks));
END
$$;

CREATE OR REPLACE FUNCTION sched.signal(
    in_pool int4, in_job_id int8, in_number int4, in_to text DEFAULT NULL, in_tasks jsonb DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.control(in_pool, sched.proof(in_pool), in_job_id, 'signal',
                          jsonb_build_object('tasks', in_tasks, 'number', in_number, 'to', in_to));
END
$$;
