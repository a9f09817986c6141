-- Explanations for users. These procedures change nothing.

-- Why some task of a job could not run on the present workers even if they were idle, or NULL.
CREATE OR REPLACE FUNCTION sched.warning(in_pool int4, in_job_id int8)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (
        SELECT min(sched.misfit(in_pool, clock_timestamp(),
            CASE j.kind WHEN 'gang' THEN j.tasks::int4 ELSE coalesce(j.members, 1) END,
            s.cpus, s.memory, s.resources, s.labels))
        FROM sched.job j, (SELECT DISTINCT x.cpus, x.memory, x.resources, x.labels FROM sched.step x
                           WHERE x.pool = in_pool AND x.job_id = in_job_id) s
        WHERE j.pool = in_pool AND j.job_id = in_job_id);
END
$$;

-- The number of tasks that the policy would start before a queue entry.
CREATE OR REPLACE FUNCTION sched.ahead(in_pool int4, in_job_id int8, in_task_index int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    c     record;
    total int8 := 0;
BEGIN
    BEGIN
        FOR c IN SELECT x.job_id, x.task_index FROM sched.call_policy(in_pool, clock_timestamp(),
                     (SELECT p.policy FROM sched.pool p WHERE p.pool = in_pool)) x
        LOOP
            IF c.job_id = in_job_id AND c.task_index = in_task_index THEN
                RETURN total;
            END IF;
            total := total + (SELECT q.tasks FROM sched.queue q WHERE q.pool = in_pool
                              AND q.job_id = c.job_id AND q.task_index = c.task_index);
        END LOOP;
    EXCEPTION WHEN feature_not_supported OR OTHERS THEN
        NULL;  -- The pass replaces a failing policy with FIFO, too.
    END;
    -- The policy does not see the entry yet, so its priority and age decide.
    SELECT coalesce(sum(q.tasks), 0) INTO total FROM sched.queue me, sched.queue q
    WHERE me.pool = in_pool AND me.job_id = in_job_id AND me.task_index = in_task_index
      AND q.pool = in_pool AND q.hold = '' AND (q.priority > me.priority OR q.priority = me.priority
          AND (q.job_id, q.task_index) < (in_job_id, in_task_index));
    RETURN total;
END
$$;

-- Why a queue entry that fits some worker has not started.
CREATE OR REPLACE FUNCTION sched.why_queued(
    in_pool int4, in_job_id int8, in_task_index int8, in_ahead int8)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (
        SELECT concat(
            'waits for ', CASE WHEN q.members > 1 THEN q.members || ' times ' END,
            q.cpus, ' free cpus', ', ' || pg_size_pretty(nullif(q.memory, 0)) || ' of memory',
            (SELECT string_agg(', ' || r.key || '=' || r.value, '')
             FROM jsonb_each_text(q.resources) r WHERE r.value <> '0'),
            CASE WHEN q.is_restricted THEN ', on the workers that its placement allows' END,
            '; tasks ahead of it: ' || in_ahead,
            CASE WHEN p.reserved_job_id = in_job_id THEN '; workers are reserved for it'
                 ELSE '; workers are reserved for job ' || p.reserved_job_id END,
            '; the policy is ', p.policy,
            CASE WHEN p.policy = 'locality' THEN ', and its shard is ' || q.shard END)
        FROM sched.queue q, sched.pool p WHERE p.pool = in_pool
          AND q.pool = in_pool AND q.job_id = in_job_id AND q.task_index = in_task_index);
END
$$;

-- Why the user's quota keeps these tasks from starting now, or NULL.
CREATE OR REPLACE FUNCTION sched.why_over_quota(
    in_pool int4, in_user text, in_cpus int4, in_members int4)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT format('role "%s" has the quota cpus of %s; %s', in_user, q.cpus,
                          sched.quota_hint(in_pool, in_user, 'cpus'))
            FROM sched.quota q WHERE q.pool = in_pool AND q.user_name = sched.quota_key(in_pool, in_user)
              AND sched.quota_slots(in_pool, in_user, in_cpus) < in_members);
END
$$;

CREATE OR REPLACE FUNCTION sched.why(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, tasks int8, reason text, ahead int8, explanation text)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    RETURN QUERY SELECT * FROM sched.reasons(in_pool, in_job_id, true);
END
$$;

-- One row for each of the first 20 queued and the first 20 dependent tasks or ranges of a job. Counting
-- the tasks ahead may read the whole queue. There is no row for a caller that may not read the job.
CREATE OR REPLACE FUNCTION sched.reasons(in_pool int4, in_job_id int8, in_counts_ahead bool)
RETURNS TABLE (task_index int8, tasks int8, reason text, ahead int8, explanation text)
LANGUAGE plpgsql AS $$
DECLARE
    j record;
    q record;
BEGIN
    IF NOT EXISTS (SELECT 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0) THEN
        RETURN;
    END IF;
    SELECT * INTO j FROM sched.job x WHERE x.pool = in_pool AND x.job_id = in_job_id;
    RETURN QUERY
    SELECT NULL::int8, j.tasks, 'dependency', NULL::int8,
           format('runs after %sjob %s, which is %s', 'the ' || d.kind || ' of ', d.after_job_id,
                  coalesce(b.state, 'expired')) || coalesce((
               SELECT CASE s.review WHEN 'open' THEN format('; it waits for `dbos branch merge %s`', s.branch)
                                    ELSE format('; its branch %s was dropped', s.branch) END
               FROM sched.success s WHERE s.pool = in_pool AND s.job_id = d.after_job_id
                   AND s.review IS NOT NULL ORDER BY s.review DESC, s.task_index LIMIT 1), '')
    FROM sched.dependency d
    LEFT JOIN sched.job b ON b.pool = in_pool AND b.job_id = d.after_job_id
    WHERE d.pool = in_pool AND d.job_id = in_job_id ORDER BY d.after_job_id;
    IF FOUND THEN
        RETURN;
    END IF;
    RETURN QUERY
    SELECT nullif(d.task_index, -1), CASE d.task_index WHEN -1 THEN j.tasks ELSE 1 END, 'dependency',
           NULL::int8, format('runs after the %s of task %s of job %s', d.kind, d.after_index, d.after_job_id)
    FROM sched.task_dependency d WHERE d.pool = in_pool AND d.job_id = in_job_id
    ORDER BY d.task_index, d.after_job_id, d.after_index LIMIT 20;
    FOR q IN SELECT x.*, t.first_index FROM sched.queue x
             JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id
                 AND t.task_index = x.task_index
             WHERE x.pool = in_pool AND x.job_id = in_job_id ORDER BY x.task_index LIMIT 20
    LOOP
        task_index := q.first_index;
        tasks := q.tasks;
        ahead := NULL;
        reason := 'no_worker';
        explanation := sched.misfit(in_pool, clock_timestamp(), q.members, q.cpus, q.memory,
                                    q.resources, q.labels);
        IF j.held THEN
            reason := 'held';
            explanation := format('it is held until `dbos job release %s`', in_job_id);
        ELSIF q.hold = 'restore' THEN
            reason := 'held';
            explanation := 'it comes from a backup, and is held until `dbos backup release`';
        ELSIF q.queued_at > clock_timestamp() THEN
            reason := 'time';
            explanation := 'starts at ' || date_trunc('second', q.queued_at);
        ELSIF explanation IS NULL AND j.running >= j.throttle THEN
            reason := 'throttle';
            explanation := format('the job already runs its limit of %s tasks', j.throttle)
                || CASE WHEN j.serial_since IS NULL THEN '' ELSE ', because they have had conflicts' END;
        ELSIF explanation IS NULL AND sched.quota_slots(in_pool, q.user_name, q.cpus) < q.members THEN
            reason := 'quota';
            explanation := sched.why_over_quota(in_pool, q.user_name, q.cpus, q.members);
        ELSIF explanation IS NULL THEN
            reason := 'queue';
            IF in_counts_ahead THEN
                ahead := sched.ahead(in_pool, in_job_id, q.task_index);
            END IF;
            explanation := sched.why_queued(in_pool, in_job_id, q.task_index, ahead);
        END IF;
        RETURN NEXT;
    END LOOP;
    RETURN QUERY
    SELECT t.task_index, 1::int8, 'dependency', NULL::int8, left(format('"%s" runs after %s',
        min(s.name), string_agg(format('"%s" (%s)', bs.name, replace(b.state, 'waiting', 'pending')),
                                ', ' ORDER BY b.task_index)), 1000)
    FROM sched.edge e
    JOIN sched.task t ON t.pool = in_pool AND t.job_id = in_job_id AND t.task_index = e.next_index
    JOIN sched.task b ON b.pool = in_pool AND b.job_id = in_job_id AND b.task_index = e.task_index
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step
    JOIN sched.step bs ON bs.pool = in_pool AND bs.job_id = in_job_id AND bs.step = b.step
    WHERE e.pool = in_pool AND e.job_id = in_job_id AND t.state IN ('waiting', 'aborted')
      AND b.state <> 'succeeded'
    GROUP BY t.task_index ORDER BY t.task_index LIMIT 20;
END
$$;
