-- The queue's lanes. A scheduling pass sees only the first entries of each lane (S6).
--
-- An entry that cannot start must not hide those behind it. So one that waits for its start time,
-- its job's throttle or a worker that fits gets a hold, which takes it out of the lane. The entries
-- that wait for a user's quota have lanes to themselves.
--
-- A lane's name is CLASS/USER/NEEDS. The class is the logarithm of the cpus, and the other two are
-- hashes. The callers hold the pool's lock.

-- Makes one row of sched.task pending, and queues it for in_at or later. For a gang, task 0 stands
-- for all members.
CREATE OR REPLACE FUNCTION sched.enqueue(
    in_pool int4, in_now timestamptz, in_job_id int8, in_task_index int8, in_at timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t       record;
    j       record;
    s       record;
    needs   jsonb;
    width   int8;
BEGIN
    UPDATE sched.task x SET state = 'pending'
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.task_index = in_task_index
    RETURNING x.step, x.losses, (x.task_index - x.first_index) / x.stride + 1 AS tasks INTO t;
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    SELECT x.name, x.cpus, x.memory, x.resources, x.labels, x.time_limit_s, x.controls,
           x.controls ?| ARRAY['workers', 'exclude', 'spread', 'placement'] AS is_restricted
    INTO s FROM sched.step x
    WHERE x.pool = in_pool AND x.job_id = in_job_id AND x.step = t.step;
    needs := s.resources;
    width := CASE j.kind WHEN 'gang' THEN j.tasks ELSE j.members END;
    -- Each worker has one unit of "quarantine". It separates a task that kills its workers from the
    -- tasks that were lost beside it, so that only the culprit reaches losses_max.
    IF t.losses >= 2 AND j.kind NOT IN ('gang', 'service') THEN
        needs := coalesce(needs, '{}') || '{"quarantine": 1}';
    END IF;
    IF width IS NOT NULL AND s.controls ? 'spread' THEN
        needs := coalesce(needs, '{}') || '{"/spread": 0}';
    END IF;
    INSERT INTO sched.queue (pool, job_id, task_index, hold, lane, priority, user_name, request,
        tasks, members, cpus, memory, resources, labels, shard, time_limit_s, queued_at, is_restricted,
        is_throttled)
    VALUES (in_pool, in_job_id, in_task_index,
        CASE WHEN j.held THEN 'user' WHEN in_at > in_now THEN 'time'
             WHEN j.running >= j.throttle THEN 'throttle' ELSE '' END,
        -- The lanes of entries without cpus sort below '1'.
        ceil(ln(s.cpus + 1::float8) / ln(2::float8))::int4 || '/' || left(md5(j.user_name), 16)
            || '/' || md5(concat_ws('/',
            ceil(ln(s.memory + 1::float8)), needs, s.labels, 's' || j.shard,
            'g' || ceil(ln(width::float8) / ln(2::float8)),
            s.controls -> 'workers', s.controls -> 'exclude', s.controls -> 'placement',
            CASE WHEN sched.quota_slots(in_pool, j.user_name, 1) IS NOT NULL
                 THEN 'q' || s.cpus * coalesce(width, 1) END)),
        j.priority, j.user_name,
        format('%s/%s/%s', s.cpus, s.time_limit_s, coalesce(s.name, j.name)),
        t.tasks * coalesce(width, 1), coalesce(width, 1),
        s.cpus, s.memory, needs, s.labels, j.shard, s.time_limit_s, greatest(in_at, in_now),
        s.is_restricted, CASE WHEN j.throttle IS NOT NULL THEN true END);
    UPDATE sched.pool p SET reserved_job_id = NULL
    WHERE p.pool = in_pool AND p.reserved_job_id IS NOT NULL AND p.reserved_priority < j.priority;
END
$$;

-- The entries that a policy chooses from: the first of each lane, if their user's quota has room.
CREATE OR REPLACE FUNCTION sched.candidates(in_pool int4)
RETURNS TABLE (job_id int8, task_index int8, priority int4, user_name text, request text,
               tasks int8, members int4, cpus int4, memory int8, shard int4, time_limit_s float8,
               queued_at timestamptz)
LANGUAGE plpgsql AS $$
DECLARE
    current text := '';
    holder  text;
    room    int8;
    depth   int4;
BEGIN
    SELECT p.lane_window INTO depth FROM sched.pool p WHERE p.pool = in_pool;
    LOOP
        SELECT q.lane, q.user_name INTO current, holder FROM sched.queue q
        WHERE q.pool = in_pool AND q.hold = '' AND q.lane > current ORDER BY q.lane LIMIT 1;
        EXIT WHEN NOT FOUND;
        room := sched.quota_slots(in_pool, holder, 1);
        IF room = 0 AND left(current, 2) <> '0/' THEN
            -- This skips all of the user's lanes in this class.
            current := concat(split_part(current, '/', 1), '/', split_part(current, '/', 2), '/~');
            CONTINUE;
        END IF;
        RETURN QUERY
        SELECT * FROM (
            SELECT q.job_id, q.task_index, q.priority, q.user_name, q.request, q.tasks, q.members,
                   q.cpus, q.memory, q.shard, q.time_limit_s, q.queued_at
            FROM sched.queue q WHERE q.pool = in_pool AND q.hold = '' AND q.lane = current
            ORDER BY q.priority DESC, q.job_id, q.task_index LIMIT depth) c
        WHERE room IS NULL OR c.cpus::int8 * c.members <= room;
    END LOOP;
END
$$;

-- Holds all entries of a job that is at its throttle. Otherwise it returns one more entry to each
-- of the job's lanes. It must follow whenever a task of the job ends, or an entry enters or leaves
-- a lane.
CREATE OR REPLACE FUNCTION sched.apply_throttle(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    current text := '';
    first   int8;
BEGIN
    PERFORM 1 FROM sched.job j
    WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.running >= j.throttle;
    IF FOUND THEN
        UPDATE sched.queue q SET hold = 'throttle'
        WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.is_throttled AND q.hold = '';
        RETURN;
    END IF;
    LOOP
        SELECT q.lane, q.task_index INTO current, first FROM sched.queue q
        WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.is_throttled AND q.hold = 'throttle'
          AND q.lane > current ORDER BY q.lane, q.task_index LIMIT 1;
        EXIT WHEN NOT FOUND;
        UPDATE sched.queue q SET hold = ''
        WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = first;
    END LOOP;
END
$$;

-- Returns a held entry to its lane.
CREATE OR REPLACE FUNCTION sched.lift_hold(in_pool int4, in_job_id int8, in_task_index int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.queue q SET hold = CASE WHEN q.is_throttled AND EXISTS (
            SELECT 1 FROM sched.job j
            WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.running >= j.throttle)
        THEN 'throttle' ELSE '' END
    WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = in_task_index;
END
$$;

-- Takes entries that no worker could run out of the lanes.
CREATE OR REPLACE FUNCTION sched.hold_unfit(in_pool int4, in_now timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c         record;
    held      int4 := 0;
    known     int4;
    throttled bool;
BEGIN
    IF sched.most_free_cpus(in_pool, in_now) IS NULL THEN
        RETURN;
    END IF;
    LOOP
        known := held;
        FOR c IN SELECT x.job_id, x.task_index FROM sched.candidates(in_pool) x LOOP
            UPDATE sched.queue q SET hold = 'unfit',
                fit_round = (SELECT p.fit_round FROM sched.pool p WHERE p.pool = in_pool)
            WHERE q.pool = in_pool AND q.job_id = c.job_id AND q.task_index = c.task_index
              AND sched.misfit(in_pool, in_now, q.members, q.cpus, q.memory, q.resources, q.labels)
                  IS NOT NULL
            RETURNING q.is_throttled INTO throttled;
            held := held + FOUND::int4;
            IF throttled THEN
                PERFORM sched.apply_throttle(in_pool, c.job_id);
            END IF;
        END LOOP;
        EXIT WHEN held = known OR held >= 500;
    END LOOP;
END
$$;

-- Gives all unfit entries another try, because a worker has joined or a replica has ended.
CREATE OR REPLACE FUNCTION sched.retry_unfit(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.pool p SET fit_round = p.fit_round + 1 WHERE p.pool = in_pool;
    PERFORM sched.lift_unfit(in_pool);
END
$$;

-- Returns up to 500 of those entries to their lanes. sched.maintain continues with the others.
CREATE OR REPLACE FUNCTION sched.lift_unfit(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    current int8 := (SELECT p.fit_round FROM sched.pool p WHERE p.pool = in_pool);
    q       record;
BEGIN
    FOR q IN SELECT x.job_id, x.task_index FROM sched.queue x
             WHERE x.pool = in_pool AND x.hold = 'unfit' AND x.fit_round < current
             ORDER BY x.fit_round, x.job_id, x.task_index LIMIT 500
    LOOP
        PERFORM sched.lift_hold(in_pool, q.job_id, q.task_index);
    END LOOP;
END
$$;
