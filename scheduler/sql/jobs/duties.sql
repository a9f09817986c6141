-- Duties: SQL that runs for an owner while none of its tasks does. They are a service's scaling
-- expression, its placement condition, and the message at the end of a job.
--
-- Such SQL must have the owner's rights, may be slow, and reads other partitions. So it never runs
-- under the pool's lock. Any worker runs it with the owner's login, and reports the result.

CREATE OR REPLACE FUNCTION sched.add_notice(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO sched.notice (pool, job_id, id, payload)
    SELECT in_pool, in_job_id, gen_random_uuid()::text, jsonb_build_object('pool', in_pool,
        'job_id', in_job_id, 'name', j.name, 'state', j.state, 'tasks', j.tasks,
        'succeeded', j.succeeded, 'failed', j.failed, 'finished_at', j.finished_at)
    FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND j.notify IS NOT NULL;
END
$$;

-- A NULL expression ends the scaling, and leaves the replicas as they are.
CREATE OR REPLACE FUNCTION sched.set_scaling(in_pool int4, in_name text, in_rule jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r record;
BEGIN
    PERFORM sched.lock_service(in_pool, in_name);
    PERFORM sched.check_keys(in_rule, ARRAY['by', 'min', 'max', 'cooldown_s']);
    SELECT x."by" AS scale_by, coalesce(x.min, s.min_replicas, 0) AS low,
           coalesce(x.max, s.max_replicas, greatest(x.min, 10)) AS high,
           coalesce(x.cooldown_s, s.cooldown_s, 30) AS cooldown_s
    INTO r FROM sched.service s, jsonb_to_record(in_rule) AS x ("by" text, min int4, max int4, cooldown_s float8)
    WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM sched.require(coalesce(length(r.scale_by), 1) BETWEEN 1 AND 10000,
        'an expression has 1 to 10000 characters');
    PERFORM sched.require(r.low >= 0 AND r.high BETWEEN r.low AND 1000,
        'the minimum and the maximum of replicas must be in order, and from 0 to 1000');
    PERFORM sched.require(r.cooldown_s BETWEEN 0 AND 86400, 'the cooldown is at most a day');
    UPDATE sched.service s SET scale_by = r.scale_by, min_replicas = r.low, max_replicas = r.high,
        cooldown_s = r.cooldown_s, low_since = NULL, scale_error = NULL,
        replicas = CASE WHEN r.scale_by IS NULL THEN s.replicas
                        ELSE least(greatest(s.replicas, r.low), r.high) END
    WHERE s.pool = in_pool AND s.name = in_name;
    PERFORM sched.deploy(in_pool, in_name);
END
$$;

-- The role of a job's or a service's duty. NULL without the access rules, and '' if it is gone.
CREATE OR REPLACE FUNCTION sched.duty_owner(in_pool int4, in_job_id int8, in_service text)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN CASE WHEN to_regclass('sched.job_owner') IS NOT NULL THEN '' END;
END
$$;

-- target is a service or a topic, and body an expression or a message. token goes back with the
-- result. known is a result that needs no report.
CREATE OR REPLACE FUNCTION sched.duties(in_pool int4)
RETURNS TABLE (kind text, owner text, job_id int8, target text, body text, token text, known jsonb)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT 'scale', sched.duty_owner(in_pool, NULL, s.name), 0::int8, s.name, s.scale_by, md5(s.scale_by),
           CASE WHEN s.low_since IS NULL AND s.scale_error IS NULL THEN to_jsonb(s.replicas) END
    FROM sched.service s WHERE s.pool = in_pool AND s.scale_by IS NOT NULL AND NOT s.removed;
    RETURN QUERY
    SELECT 'place', sched.duty_owner(in_pool, NULL, x.name), x.job_id, x.name, s.controls ->> 'placement',
           coalesce(p.replica_starts, 0)::text, NULL::jsonb
    FROM (SELECT r.name, min(r.job_id) AS job_id FROM sched.replica r
          JOIN sched.queue q ON q.pool = in_pool AND q.job_id = r.job_id AND q.task_index = 0
          WHERE r.pool = in_pool AND q.is_restricted AND q.hold = '' GROUP BY r.name, r.version) x
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = x.job_id AND s.step = 0
    JOIN sched.pool p ON p.pool = in_pool WHERE s.controls ? 'placement';
    -- A branch from before the step's column stores the topic with the job.
    RETURN QUERY
    SELECT 'notify', sched.duty_owner(in_pool, n.job_id, NULL), n.job_id, coalesce(s.notify, j.notify),
           n.payload::text, n.id, NULL::jsonb
    FROM (SELECT * FROM sched.notice x WHERE x.pool = in_pool AND (x.retry_at IS NULL OR x.retry_at <= now())
          ORDER BY x.failures, x.job_id LIMIT 256) n
    JOIN sched.job j ON j.pool = in_pool AND j.job_id = n.job_id
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = n.job_id AND s.step = 0;
END
$$;

-- More replicas start at once. Fewer run only after the cooldown. An error changes nothing.
CREATE OR REPLACE FUNCTION sched.follow_demand(
    in_pool int4, in_now timestamptz, in_name text, in_token text, in_wanted int4, in_error text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    s      record;
    wanted int4;
    since  timestamptz;
BEGIN
    -- S4
    SELECT * INTO s FROM sched.service x WHERE x.pool = in_pool AND x.name = in_name
        AND md5(x.scale_by) = in_token AND NOT x.removed FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    wanted := least(greatest(coalesce(in_wanted, s.replicas), s.min_replicas), s.max_replicas);
    IF wanted < s.replicas AND date_part('epoch', in_now - coalesce(s.low_since, in_now)) < s.cooldown_s THEN
        since := coalesce(s.low_since, in_now);
        wanted := s.replicas;
    END IF;
    UPDATE sched.service x SET replicas = wanted, low_since = since, scale_error = in_error
    WHERE x.pool = in_pool AND x.name = in_name AND (x.replicas <> wanted
        OR x.low_since IS DISTINCT FROM since OR x.scale_error IS DISTINCT FROM in_error);
    PERFORM sched.reconcile(in_pool, in_now, in_name);
END
$$;

-- Takes the result of a duty, or its error. Repeating a call is harmless. True: a task has started.
CREATE OR REPLACE FUNCTION sched.report_duty(in_pool int4, in_kind text, in_job_id int8,
    in_target text, in_token text, in_result jsonb, in_error text)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    at_time timestamptz := sched.lock_pool(in_pool);
BEGIN
    IF in_kind = 'scale' THEN
        PERFORM sched.follow_demand(in_pool, at_time, in_target, in_token, in_result::text::int4, in_error);
    ELSIF in_kind = 'place' THEN
        UPDATE sched.queue q SET allowed_at = in_token::int8,
            allowed = ARRAY(SELECT e::int4 FROM jsonb_array_elements_text(in_result) e)
        WHERE q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = 0;
        PERFORM 1 FROM sched.service s WHERE s.pool = in_pool AND s.name = in_target
            AND s.placement_error IS DISTINCT FROM in_error FOR UPDATE SKIP LOCKED;
        IF FOUND THEN
            UPDATE sched.service s SET placement_error = in_error WHERE s.pool = in_pool AND s.name = in_target;
        END IF;
    ELSE
        UPDATE sched.notice n SET failures = n.failures + 1,
            retry_at = at_time + make_interval(secs => least(n.failures, 60))
        WHERE n.pool = in_pool AND n.job_id = in_job_id AND n.id = in_token;
        IF FOUND THEN
            UPDATE sched.step s SET notify_error = in_error
            WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0
              AND s.notify_error IS DISTINCT FROM in_error;
        END IF;
        -- A refused message ends only with its job's retention, and not within ten hours of tries.
        DELETE FROM sched.notice n WHERE n.pool = in_pool AND n.job_id = in_job_id AND n.id = in_token
            AND (in_error IS NULL OR n.failures >= 630 AND EXISTS (
                SELECT 1 FROM sched.job j, sched.pool p WHERE j.pool = in_pool AND j.job_id = in_job_id
                    AND p.pool = in_pool AND j.finished_at < at_time - p.keep));
    END IF;
    RETURN sched.dispatch(in_pool, at_time) > 0;
END
$$;
