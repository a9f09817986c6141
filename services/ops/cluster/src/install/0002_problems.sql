-- The checks of jobs and schedules. See 0001_problems.sql.

CREATE OR REPLACE FUNCTION dbos_problem.worker_command(pool int4) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE pool WHEN 0 THEN '`dbos up`, or `dbos worker` on another machine'
                     ELSE format('`dbos worker --pool %s`', pool) END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.unserved_jobs()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
DECLARE
    -- Starting a worker, or noticing its loss, takes a moment.
    long_ago timestamptz := now() - interval '10 seconds';
    pool_id  int4;
    unfit    int8;
BEGIN
    FOR pool_id IN SELECT p.pool FROM sched.pool p LOOP
        IF EXISTS (SELECT 1 FROM sched.worker_list w WHERE w.pool = pool_id
                   AND w.state IN ('ready', 'draining'))
        THEN
            SELECT q.job_id INTO unfit FROM sched.queue q
            WHERE q.pool = pool_id AND q.hold = 'unfit' AND q.queued_at < long_ago LIMIT 1;
            CONTINUE WHEN NOT FOUND;
            RETURN QUERY SELECT 'no_worker'::text AS kind, 'pool ' || pool_id,
                format('job %s waits, because it fits no worker of pool %s', unfit, pool_id),
                format('read `dbos job why %1$s --pool %2$s`, and start a worker that fits, or run '
                       '`dbos job cancel %1$s --pool %2$s`', unfit, pool_id);
        ELSIF EXISTS (SELECT 1 FROM sched.queue q WHERE q.pool = pool_id AND q.queued_at < long_ago)
            OR EXISTS (SELECT 1 FROM sched.request r WHERE r.pool = pool_id AND r.requested_at < long_ago)
            OR EXISTS (SELECT 1 FROM sched.cron c WHERE c.pool = pool_id AND c.next_at < long_ago)
        THEN
            RETURN QUERY SELECT 'no_worker'::text AS kind, 'pool ' || pool_id,
                format('jobs wait in pool %s, and no worker runs', pool_id),
                'run ' || dbos_problem.worker_command(pool_id);
        END IF;
    END LOOP;
    RETURN QUERY
    SELECT DISTINCT ON (w.pool) 'job_stuck'::text AS kind, 'pool ' || w.pool,
           format('job %s counts as running, but its worker %s is silent', r.job_id, w.name),
           'only a worker requeues it: run ' || dbos_problem.worker_command(w.pool)
    FROM sched.worker w JOIN sched.running r ON r.pool = w.pool AND r.worker_id = w.worker_id
    WHERE w.state IN ('ready', 'draining') AND w.lease_until < long_ago ORDER BY w.pool, r.job_id;
END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.failing_schedules()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
DECLARE
    c      record;
    run    record;
    target text;
BEGIN
    FOR c IN SELECT x.pool, x.name, x.last_job_id, x.error FROM sched.cron x
             WHERE x.next_at IS NOT NULL OR x.error IS NOT NULL
    LOOP
        target := format('%s --pool %s', dbos_problem.word(c.name), c.pool);
        IF c.error IS NOT NULL THEN
            RETURN QUERY SELECT 'schedule_failing'::text AS kind, c.pool || '/' || c.name,
                format('the schedule %s cannot submit its job: %s', c.name, c.error),
                format('remove the cause, and run `dbos cron resume %s`', target);
            CONTINUE;
        END IF;
        -- The newest run may not have ended. The bound keeps the search for the one before it short.
        SELECT j.job_id, j.state INTO run FROM sched.job j
        WHERE j.pool = c.pool AND j.job_id BETWEEN c.last_job_id - 10000 AND c.last_job_id
          AND j.cron = c.name AND j.state IN ('succeeded', 'failed')
        ORDER BY j.job_id DESC LIMIT 1;
        CONTINUE WHEN NOT FOUND OR run.state <> 'failed';
        RETURN QUERY SELECT 'schedule_failing'::text AS kind, c.pool || '/' || c.name,
            format('the last run of the schedule %s has failed', c.name),
            format('read `dbos job logs %s --pool %s`, and remove the cause, or run `dbos cron pause %s`',
                   run.job_id, c.pool, target);
    END LOOP;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.jobs AS SELECT * FROM dbos_problem.unserved_jobs();
CREATE OR REPLACE VIEW dbos_problem.schedules AS SELECT * FROM dbos_problem.failing_schedules();
