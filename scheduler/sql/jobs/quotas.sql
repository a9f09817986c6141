-- Quotas of one user in one pool: running processors, waiting jobs and the highest priority.

-- The user_name under which sched.quota has a user's row, if it has one. The access rules replace
-- this and the next, because a role may be renamed.
CREATE OR REPLACE FUNCTION sched.quota_key(in_pool int4, in_user text)
RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN in_user;
END
$$;

-- Gives each row of sched.quota the present name of its user.
CREATE OR REPLACE FUNCTION sched.align_quotas(in_pool int4) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
END
$$;

-- NULL removes the limit. Running tasks go on, and queued jobs keep their priority.
CREATE OR REPLACE FUNCTION sched.set_quota(in_pool int4, in_user text, in_quota text, in_limit int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(in_quota IN ('cpus', 'waiting_jobs', 'priority'),
        'the quotas of jobs are cpus, waiting_jobs and priority');
    PERFORM sched.require(in_quota = 'priority' OR coalesce(in_limit, 0) >= 0,
        'a quota cannot be negative');
    PERFORM sched.align_quotas(in_pool);
    INSERT INTO sched.quota (pool, user_name) VALUES (in_pool, in_user) ON CONFLICT DO NOTHING;
    UPDATE sched.quota q SET cpus = CASE in_quota WHEN 'cpus' THEN in_limit ELSE q.cpus END,
        waiting_jobs = CASE in_quota WHEN 'waiting_jobs' THEN in_limit ELSE q.waiting_jobs END,
        priority = CASE in_quota WHEN 'priority' THEN in_limit ELSE q.priority END
    WHERE q.pool = in_pool AND q.user_name = in_user;
    DELETE FROM sched.quota q WHERE q.pool = in_pool AND q.user_name = in_user
        AND num_nonnulls(q.cpus, q.waiting_jobs, q.priority) = 0;
END
$$;

CREATE OR REPLACE FUNCTION sched.quota_hint(in_pool int4, in_user text, in_quota text)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN format('an administrator changes it with `dbos quota set %I --%s LIMIT%s`',
                  in_user, replace(in_quota, '_', '-'), ' --pool ' || nullif(in_pool, 0));
END
$$;

-- 53400 if a job that has just been written is beyond its user's quota. A negative id stands for a
-- service or a schedule that is being checked.
CREATE OR REPLACE FUNCTION sched.check_quota(in_pool int4, in_job_id int8, in_user text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    q       record;
    j       record;
    s       record;
    problem text[];
    holder  text := sched.quota_key(in_pool, in_user);
BEGIN
    SELECT * INTO q FROM sched.quota x WHERE x.pool = in_pool AND x.user_name = holder;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT x.priority, CASE x.kind WHEN 'gang' THEN x.tasks ELSE coalesce(x.members, 1) END AS members INTO j
    FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    SELECT max(x.cpus) * j.members AS cpus INTO s FROM sched.step x
    WHERE x.pool = in_pool AND x.job_id = in_job_id;
    IF j.priority > q.priority THEN
        problem := ARRAY['priority', q.priority::text, 'the job has the priority ' || j.priority];
    ELSIF s.cpus > q.cpus THEN
        problem := ARRAY['cpus', q.cpus::text, format('the job needs %s at once', s.cpus)];
    ELSIF s.cpus = 0 AND q.cpus IS NOT NULL THEN
        problem := ARRAY['cpus', q.cpus::text, 'the service reserves none; give it --cpus'];
    ELSIF in_job_id > 0 AND q.waiting_jobs IS NOT NULL THEN
        SELECT ARRAY['waiting_jobs', q.waiting_jobs::text, 'so many jobs wait already'] INTO problem
        FROM sched.job x WHERE x.pool = in_pool AND x.user_name = in_user AND x.state = 'pending'
        OFFSET q.waiting_jobs LIMIT 1;
    END IF;
    IF problem IS NOT NULL THEN
        RAISE EXCEPTION 'role "%" has the quota % of %, and %', in_user, problem[1], problem[2],
            problem[3] USING ERRCODE = '53400', HINT = sched.quota_hint(in_pool, in_user, problem[1]);
    END IF;
END
$$;

-- How many more tasks of in_cpus processors the user may run. NULL: there is no limit.
CREATE OR REPLACE FUNCTION sched.quota_slots(in_pool int4, in_user text, in_cpus int4)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    holder  text := sched.quota_key(in_pool, in_user);
    allowed int8;
BEGIN
    SELECT q.cpus INTO allowed FROM sched.quota q WHERE q.pool = in_pool AND q.user_name = holder;
    IF allowed IS NULL OR in_cpus = 0 THEN
        RETURN NULL;
    END IF;
    RETURN (SELECT greatest(allowed - a.cpus, 0) / in_cpus FROM sched.account a
            WHERE a.pool = in_pool AND a.user_name = in_user);
END
$$;
