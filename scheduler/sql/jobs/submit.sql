-- Submission: a JSON specification becomes a job, its steps and its tasks.

-- Checks the less common keys of a step, and returns them with their proper types.
CREATE OR REPLACE FUNCTION sched.check_controls(in_spec jsonb, in_is_service bool)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    c record;
    s record;
BEGIN
    SELECT * INTO c FROM jsonb_to_record(in_spec) AS x (retry_delay_s float8, grace_s float8,
        signal jsonb, stdin text, stdin_base64 text, workers text[], exclude text[], spread bool,
        placement text, steps text, slurm jsonb);
    SELECT * INTO s FROM jsonb_to_record(coalesce(c.signal, '{}'))
        AS x (number int4, before_s float8, "to" text);
    PERFORM sched.require(false, x.message) FROM (VALUES
        (c.retry_delay_s BETWEEN 0 AND 604800, 'the pause between retries is at most 7 days'),
        (c.grace_s BETWEEN 0 AND 3600, 'the grace period is at most an hour'),
        (s.before_s BETWEEN 0 AND 65535, 'a signal comes at most 65535 seconds before the limit'),
        (num_nonnulls(c.stdin, c.stdin_base64) < 2, 'a task has one standard input'),
        (cardinality(c.workers || c.exclude) <= 1000, 'a job names at most 1000 workers'),
        (c.placement IS NULL OR in_is_service, 'only a service has a placement condition'),
        (length(c.placement) BETWEEN 1 AND 10000, 'a condition has 1 to 10000 characters'),
        (c.steps IN ('leader', 'client'), 'steps is leader or client'),
        (jsonb_typeof(c.slurm) = 'object', 'slurm must be an object')
    ) AS x (holds, message) WHERE NOT x.holds;
    IF c.signal IS NOT NULL THEN
        PERFORM sched.check_keys(c.signal, ARRAY['number', 'before_s', 'to']);
        c.signal := sched.check_signal(s.number, s."to")
            || jsonb_build_object('before_s', coalesce(s.before_s, 60));
    END IF;
    c.stdin := replace(encode(coalesce(convert_to(c.stdin, 'UTF8'), decode(c.stdin_base64, 'base64')),
                              'base64'), E'\n', '');
    RETURN jsonb_strip_nulls(jsonb_build_object('retry_delay_s', c.retry_delay_s,
        'grace_s', c.grace_s, 'signal', c.signal, 'stdin_base64', c.stdin, 'workers', c.workers,
        'exclude', c.exclude, 'spread', nullif(c.spread, false), 'placement', c.placement,
        'steps', c.steps, 'slurm', c.slurm));
END
$$;

-- Checks and stores what the tasks of one step run and need.
CREATE OR REPLACE FUNCTION sched.add_step(
    in_pool int4, in_job_id int8, in_step int4, in_name text, in_spec jsonb, in_is_service bool)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    s      record;
    grants jsonb := sched.check_grants(in_spec -> 'sandbox');
    others text[] := '{retry_delay_s, grace_s, signal, stdin, stdin_base64, workers, exclude, spread,
                       placement, steps, slurm}';
    extra  jsonb;
BEGIN
    PERFORM sched.check_keys(in_spec, ARRAY['command', 'script', 'cwd', 'env', 'stdout', 'stderr',
        'cpus', 'memory', 'resources', 'constraints', 'time_limit_s', 'retries', 'requeue',
        'health', 'umask', 'sandbox', 'atomic', 'review', 'serializable', 'isolation',
        'branch'] || others || CASE WHEN in_name IS NOT NULL THEN ARRAY['array_index'] END);
    IF in_spec ?| others THEN
        extra := sched.check_controls(in_spec, in_is_service);
    END IF;
    PERFORM sched.require(jsonb_typeof(in_spec -> 'command') = 'array',
        'command must be a list of words, such as ["echo", "hello"]');
    SELECT x.command, x.script, x.cwd, x.env, x.stdout, x.stderr, x.resources, x.constraints,
           x.time_limit_s, x.health, x.umask, coalesce(x.memory, 0) AS memory,
           coalesce(x.cpus, CASE WHEN in_is_service THEN 0 ELSE 1 END) AS cpus,
           coalesce(x.retries, 0) AS retries, coalesce(x.requeue, true) AS requeue, x.branch,
           nullif(x.atomic OR x.review OR x.serializable OR x.isolation IS NOT NULL, false) AS atomic,
           nullif(x.review, false) AS review, x.isolation,
           CASE WHEN x.serializable THEN true WHEN x.isolation IS NOT NULL THEN x.isolation = 'serializable'
                WHEN x.atomic AND x.review IS NOT TRUE THEN true END AS serializable
    INTO s FROM jsonb_to_record(in_spec) AS x (
        command text[], script text, cwd text, env jsonb, stdout text, stderr text, cpus int4,
        memory int8, resources jsonb, constraints text[], time_limit_s float8, retries int4,
        requeue bool, health jsonb, umask int4, atomic bool, review bool, serializable bool,
        isolation text, branch text);
    PERFORM sched.require(false, c.message) FROM (VALUES
        (array_ndims(s.command) = 1 AND s.command[1] <> ''
            AND NOT in_spec -> 'command' @> '[null]', 'the command is empty'),
        (s.cpus BETWEEN 1 AND 1000000 OR s.cpus = 0 AND in_is_service,
            'cpus must be from 1 to 1000000'),
        (s.memory BETWEEN 0 AND 1000000000000000000, 'memory must be a number of bytes'),
        (s.retries BETWEEN 0 AND 1000, 'retries must be from 0 to 1000'),
        (s.time_limit_s IS NULL OR s.time_limit_s BETWEEN 0.001 AND 1e9,
            'the time limit must be from 1 ms to 30 years'),
        (s.env IS NULL OR jsonb_typeof(s.env) = 'object', 'env must be an object of strings'),
        (coalesce(s.umask, 0) BETWEEN 0 AND 511, 'umask must be from 0 to 511'),
        (s.isolation IS NULL OR s.isolation IN ('serializable', 'snapshot'),
            'the isolation is serializable or snapshot'),
        ((s.isolation = 'snapshot' AND s.serializable) IS NOT TRUE,
            'a serializable task cannot have the isolation snapshot'),
        (s.health IS NULL OR in_is_service, 'only a service has a health check')
    ) AS c (holds, message) WHERE c.holds IS NOT TRUE;
    IF s.atomic OR s.branch IS NOT NULL THEN
        PERFORM sched.check_branch(s.atomic, s.branch, in_is_service);
        PERFORM sched.require(s.review IS NULL OR in_name IS NULL, 'the tasks of a graph would not see '
            || 'each other''s results before a review; run the graph in one named branch');
        grants := coalesce(grants, '{}');
    END IF;
    INSERT INTO sched.step (pool, job_id, step, name, command, cwd, cpus, memory, resources, labels,
                            time_limit_s, retries, requeue, atomic, review, serializable, branch, controls)
    VALUES (in_pool, in_job_id, in_step, in_name, s.command, s.cwd, s.cpus, s.memory,
            sched.check_resources(s.resources), nullif(s.constraints, '{}'), s.time_limit_s,
            s.retries, s.requeue, s.atomic, s.review, s.serializable, s.branch, extra - 'stdin_base64');
    INSERT INTO sched.launch (pool, job_id, step, spec)
    VALUES (in_pool, in_job_id, in_step, jsonb_strip_nulls(jsonb_build_object(
        -- A worker that does not know "array_task" would run the command with another index.
        'command', CASE WHEN in_spec ? 'array_index' THEN ARRAY['/proc/this worker is too old for arrays in graphs']
                        ELSE s.command END,
        'array_task', CASE WHEN in_spec ? 'array_index' THEN
            jsonb_build_array((in_spec ->> 'array_index')::int8, s.command) END,
        'script', s.script, 'cwd', s.cwd, 'env', s.env, 'stdout', s.stdout,
        'stderr', s.stderr, 'health', s.health, 'umask', s.umask, 'task_name', in_name,
        'names_cpus', nullif(in_spec ->> 'cpus' IS NOT NULL, false),
        'sandbox', grants, 'atomic', s.atomic, 'review', s.review, 'branch', s.branch, 'controls',
        nullif(extra - ARRAY['retry_delay_s', 'workers', 'exclude', 'spread', 'placement'], '{}')))::text);
END
$$;

-- Adds the tasks of an array: a list of [first, last, stride] in ascending order. Returns their
-- number.
CREATE OR REPLACE FUNCTION sched.add_array(in_pool int4, in_job_id int8, in_ranges jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    r        record;
    previous int8 := -1;
    tasks    int8 := 0;
BEGIN
    PERFORM sched.require(jsonb_array_length(in_ranges) BETWEEN 1 AND 1000,
        'an array has from 1 to 1000 ranges');
    FOR r IN SELECT (e ->> 0)::int8 AS low, (e ->> 1)::int8 AS high,
                    coalesce((e ->> 2)::int8, 1) AS stride
             FROM jsonb_array_elements(in_ranges) e
    LOOP
        PERFORM sched.require(
            r.low > previous AND r.high BETWEEN r.low AND 1000000000000000 AND r.stride >= 1,
            'the ranges of an array must ascend and not overlap, as in 1-10,15,20-30:2');
        previous := r.high - (r.high - r.low) % r.stride;
        INSERT INTO sched.task (pool, job_id, task_index, first_index, stride)
        VALUES (in_pool, in_job_id, previous, r.low, r.stride);
        tasks := tasks + (previous - r.low) / r.stride + 1;
    END LOOP;
    PERFORM sched.require(tasks <= 10000000, 'an array has at most 10000000 tasks');
    RETURN tasks;
END
$$;

-- Checks a specification and writes the job's own rows. It needs no lock, and reads no row that
-- changes unless it counts waiting jobs for a quota. Returns the ids of the jobs that it runs after.
CREATE OR REPLACE FUNCTION sched.write_job(
    in_pool int4, in_now timestamptz, in_job_id int8, in_spec jsonb, in_is_service bool)
RETURNS int8[] LANGUAGE plpgsql AS $$
DECLARE
    j         record;
    missing   int8;
    total     int8 := 1;
    step_spec jsonb;
    kinds     jsonb;
    order_id  int8;
    has_gangs bool;
BEGIN
    PERFORM sched.require(jsonb_typeof(in_spec) = 'object', 'a job is a JSON object');
    PERFORM sched.require(octet_length(in_spec::text) <= 4194304,
        'a job has at most 4 MiB of commands, scripts and environment');
    SELECT * INTO j FROM jsonb_to_record(in_spec) AS x (
        name text, "user" text, priority int4, throttle int4, shard int4, at timestamptz,
        after int8[], environment jsonb, "array" jsonb, gang int4, tasks jsonb, atomic bool,
        review bool, serializable bool, hold bool, after_failure int8[], after_any int8[],
        singleton bool, max_failures int8, preemptible bool, notify text, comment text, steps text,
        after_tasks jsonb, after_corresponding int8[]);
    step_spec := jsonb_strip_nulls(in_spec - ARRAY['name', 'user', 'priority', 'throttle', 'shard',
        'at', 'after', 'environment', 'array', 'gang', 'tasks', 'hold', 'after_failure', 'after_any',
        'singleton', 'max_failures', 'preemptible', 'notify', 'comment', 'after_tasks',
        'after_corresponding']);
    -- Only sbatch submits an array of gangs: the other commands would look for its output in vain.
    has_gangs := (j."array" IS NOT NULL AND j.steps = 'leader' AND step_spec ? 'slurm') IS TRUE;
    IF j.after_failure IS NOT NULL OR j.after_any IS NOT NULL OR j.singleton THEN
        PERFORM sched.require((j.after && j.after_failure) IS NOT TRUE,
            'a job cannot wait for both the success and the failure of another');
        SELECT coalesce(jsonb_object_agg(a::text,
                   CASE WHEN a = ANY (j.after_failure) THEN 'failure' ELSE 'end' END), '{}')
               || jsonb_build_object('singleton', j.singleton IS TRUE)
        INTO kinds FROM unnest(j.after_failure || j.after_any) a WHERE (a = ANY (j.after)) IS NOT TRUE;
        j.after := coalesce(j.after, '{}') || j.after_failure || j.after_any;
    END IF;
    PERFORM sched.require(false, c.message) FROM (VALUES
        (num_nonnulls(j."array", j.gang, j.tasks, nullif(in_is_service, false)) <= 1 + has_gangs::int4,
            'a job is only one of an array, a gang, a graph and a service'),
        (j.gang BETWEEN 1 AND 256, 'a gang has from 1 to 256 members'),
        (j.throttle IS NULL OR j.throttle >= 1 AND (j.gang IS NULL OR has_gangs),
            'the throttle must be at least 1, and a gang has none'),
        (j.gang IS NULL OR (j.gang = 1 AND j.steps = 'client' AND j.review) IS TRUE
            OR NOT (j.atomic OR j.review OR j.serializable OR step_spec ? 'isolation'),
            'a gang cannot be atomic, and an interactive job only with a review'),
        (j.max_failures IS NULL OR j.max_failures >= 1 AND j."array" IS NOT NULL,
            'only an array has a limit on failures, which is at least 1'),
        (j.after_corresponding IS NULL OR j."array" IS NOT NULL,
            'only the tasks of an array have corresponding tasks'),
        (j.steps IS NULL OR j.gang IS NOT NULL, 'only a gang serves steps'),
        (NOT in_is_service OR num_nonnulls(j.hold, j.notify, kinds, j.after_tasks) = 0,
            'a service has no hold, no dependency and no topic'),
        (length(j.notify) BETWEEN 1 AND 255, 'the name of a topic has 1 to 255 characters'),
        (length(j.comment) <= 4096, 'a comment has at most 4096 characters'),
        (isfinite(j.at), 'the start time must be finite'),
        (length(j.name) <= 255, 'a name has at most 255 characters'),
        (length(j."user") <= 255, 'a user name has at most 255 characters'),
        (cardinality(j.after) <= 1000, 'a job runs after at most 1000 others'),
        (jsonb_typeof(j.environment) = 'object', 'environment must be an object of strings')
    ) AS c (holds, message) WHERE NOT c.holds;
    IF j.tasks IS NOT NULL THEN
        total := sched.add_graph(in_pool, in_job_id, sched.expand_arrays(j.tasks), step_spec);
    ELSE
        PERFORM sched.add_step(in_pool, in_job_id, 0, NULL, step_spec, in_is_service);
        IF j."array" IS NOT NULL THEN
            total := sched.add_array(in_pool, in_job_id, j."array");
        ELSE
            total := coalesce(j.gang, 1);
            INSERT INTO sched.task (pool, job_id, task_index, first_index)
            SELECT in_pool, in_job_id, i, i FROM generate_series(0, total - 1) i;
        END IF;
    END IF;
    FOR missing IN SELECT a FROM unnest(j.after) a WHERE a = in_job_id OR NOT EXISTS (
        SELECT 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = a AND s.step = 0)
    LOOP
        RAISE EXCEPTION 'there is no job %', missing USING ERRCODE = 'P0002';
    END LOOP;
    IF j.after_tasks IS NOT NULL OR j.after_corresponding IS NOT NULL THEN
        kinds := coalesce(kinds, '{}')
            || sched.check_task_dependencies(in_pool, in_job_id, j.after_tasks, j.after_corresponding, total);
        j.after := coalesce(j.after, '{}');
    END IF;
    -- The other ids are those of requests and of checks, whose callers lack the pool's lock.
    IF in_job_id > 0 AND in_job_id % 1000 <> 0 THEN
        SELECT in_job_id + p.admitted_requests INTO order_id FROM sched.pool p WHERE p.pool = in_pool;
    END IF;
    INSERT INTO sched.job (pool, job_id, name, user_name, kind, priority, throttle, shard,
                           not_before, tasks, submitted_at, held, conditions, max_failures,
                           preemptible, notify, comment, admission, slurm_origin, members)
    VALUES (in_pool, in_job_id,
            coalesce(j.name, left(split_part(step_spec -> 'command' ->> 0, '/', -1), 255), 'graph'),
            coalesce(j."user", current_user),
            CASE WHEN in_is_service THEN 'service' WHEN j.tasks IS NOT NULL THEN 'graph'
                 WHEN j."array" IS NOT NULL THEN 'array' WHEN j.gang IS NOT NULL THEN 'gang'
                 ELSE 'single' END,
            coalesce(j.priority, 0), j.throttle, j.shard, j.at, total, in_now, nullif(j.hold, false),
            kinds, j.max_failures, nullif(j.preemptible, false),
            CASE WHEN j.notify IS NOT NULL THEN '' END, j.comment, order_id,
            CASE WHEN step_spec ? 'slurm' THEN 'sbatch'
                 WHEN step_spec -> 'env' ? 'SLURM_SUBMIT_DIR'
                   OR strpos(step_spec ->> 'script', E'\n#SBATCH') > 0 THEN 'script' END,
            CASE WHEN has_gangs THEN j.gang END);
    -- Every role reads sched.job, so it only notes that there is a topic.
    IF j.notify IS NOT NULL THEN
        UPDATE sched.step s SET notify = j.notify
        WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0;
    END IF;
    IF j.environment IS NOT NULL THEN
        INSERT INTO sched.environment (pool, job_id, variables)
        VALUES (in_pool, in_job_id, j.environment::text);
    END IF;
    -- A service was checked when it was created, and must be able to replace its replicas.
    IF NOT in_is_service OR in_job_id < 0 THEN
        PERFORM sched.check_quota(in_pool, in_job_id, coalesce(j."user", current_user));
    END IF;
    RETURN j.after;
END
$$;

-- Lets a written job wait for its dependencies, or queues it. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.admit_job(
    in_pool int4, in_now timestamptz, in_job_id int8, in_after int8[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.account (pool, user_name, updated_at)
    SELECT in_pool, j.user_name, in_now FROM sched.job j
    WHERE j.pool = in_pool AND j.job_id = in_job_id ON CONFLICT DO NOTHING;
    PERFORM sched.number_job(in_pool, in_job_id);
    IF in_after IS NOT NULL THEN
        PERFORM sched.add_dependencies(in_pool, in_job_id, in_after);
        PERFORM sched.join_pipeline(in_pool, in_job_id, in_after);
    END IF;
    PERFORM sched.release_job(in_pool, in_now, in_job_id);
END
$$;

-- The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.next_job_id(in_pool int4, in_now timestamptz)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    id int8;
BEGIN
    PERFORM sched.follow_rollback(in_pool, in_now);
    -- The multiples of 1000 are reserved for explicit transactions.
    UPDATE sched.pool p SET last_job_id = p.last_job_id + 1 + (p.last_job_id % 1000 = 999)::int4
    WHERE p.pool = in_pool RETURNING p.last_job_id INTO id;
    PERFORM sched.count_exchange(in_pool);
    RETURN id;
END
$$;

-- Creates a job at the time in_now, and returns its id. The caller holds the pool's lock.
CREATE OR REPLACE FUNCTION sched.add_job(
    in_pool int4, in_now timestamptz, in_spec jsonb, in_is_service bool)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    id    int8 := sched.next_job_id(in_pool, in_now);
    after int8[];
BEGIN
    after := sched.write_job(in_pool, in_now, id, in_spec, in_is_service);
    PERFORM sched.require_job(in_pool, a) FROM unnest(after) a;
    PERFORM sched.admit_job(in_pool, in_now, id, after);
    IF after IS NOT NULL THEN
        PERFORM sched.require_tasks(in_pool, id);
    END IF;
    RETURN id;
END
$$;

-- Checks a specification that will be submitted later, by writing it and undoing that. The random
-- id keeps two checks from waiting for each other.
CREATE OR REPLACE FUNCTION sched.check_job(
    in_pool int4, in_now timestamptz, in_spec jsonb, in_is_service bool)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    id int8 := -1 - floor(random() * 1e15)::int8;
BEGIN
    PERFORM sched.require(NOT in_spec ?| ARRAY['at', 'after', 'after_failure', 'after_any',
                                               'after_tasks', 'after_corresponding'],
        'a service or a schedule has no start time and no dependency');
    PERFORM sched.check_submitter(in_spec);
    PERFORM sched.write_job(in_pool, in_now, id, in_spec, in_is_service);
    RAISE EXCEPTION 'valid' USING ERRCODE = 'SC000';
EXCEPTION WHEN SQLSTATE 'SC000' THEN
    RETURN;
END
$$;

CREATE OR REPLACE FUNCTION sched.submit_job(in_pool int4, in_spec jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz;
    id      int8;
BEGIN
    PERFORM sched.check_submitter(in_spec);
    -- An implicit transaction that takes locks may last long too.
    IF current_setting('dbos.takes_locks', true) = 'on' OR sched.in_explicit_transaction() THEN
        -- The subquery keeps this function on the single-partition path in all other cases.
        id := 1000 * nextval((SELECT 'sched.job_thousands'::regclass));
        PERFORM sched.add_request(in_pool, id, 'admit',
                                  sched.write_job(in_pool, clock_timestamp(), id, in_spec, false));
        RETURN id;
    END IF;
    at_time := sched.lock_pool(in_pool);
    id := sched.add_job(in_pool, at_time, in_spec, false);
    PERFORM sched.dispatch(in_pool, at_time);
    RETURN id;
END
$$;
