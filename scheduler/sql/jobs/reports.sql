-- Reports for users. They change nothing and never read a stored environment.

-- A job as JSON, with up to in_limit of its tasks and of its attempts, or with those of one task.
CREATE OR REPLACE FUNCTION sched.describe(
    in_pool int4, in_job_id int8, in_task_index int8, in_limit int4)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    low          int8 := coalesce(in_task_index, 0);
    high         int8 := coalesce(in_task_index, 9223372036854775807);
    task_rows    jsonb;
    attempt_rows jsonb;
BEGIN
    PERFORM sched.require_job(in_pool, in_job_id);
    SELECT coalesce(jsonb_agg(to_jsonb(x) ORDER BY x.task_index), '[]') INTO task_rows FROM (
        SELECT i AS task_index, s.name, replace(t.state, 'waiting', 'pending') AS state, t.attempts
        FROM (SELECT * FROM sched.task r
              WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.task_index >= low
              ORDER BY r.task_index LIMIT CASE WHEN in_task_index IS NULL THEN in_limit ELSE 1 END) t
        JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = t.step
        CROSS JOIN LATERAL generate_series(greatest(t.first_index, low), least(t.task_index, high,
            greatest(t.first_index, low) + least(t.stride, 1000000000) * in_limit), t.stride) i
        WHERE (i - t.first_index) % t.stride = 0 ORDER BY i LIMIT in_limit) x;
    SELECT coalesce(jsonb_agg(to_jsonb(x) ORDER BY x.task_index, x.attempt), '[]') INTO attempt_rows
    FROM ((SELECT a.task_index, a.attempt, a.user_name, a.worker_id, a.started_at, a.finished_at,
                  a.cause, a.exit_code, a.signal, a.cpu_s, a.peak_memory, a.limits, a.detail
           FROM sched.attempt a
           WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index BETWEEN low AND high
           ORDER BY a.task_index, a.attempt LIMIT in_limit)
          UNION ALL
          SELECT r.task_index, r.attempt, j.user_name, r.worker_id, r.started_at, NULL, NULL, NULL,
                 NULL, NULL, NULL, w.limits,
                 CASE WHEN r.serial = 0 THEN 'the database refuses its end: ' || (
                          SELECT f.error FROM sched.refusal f
                          WHERE f.pool = in_pool AND f.worker_id = r.worker_id
                            AND f.job_id = in_job_id AND f.task_index = r.task_index)
                      WHEN w.lease_until < clock_timestamp() THEN 'its worker is lost'
                      ELSE 'being stopped: ' || r.stop END
          FROM sched.running r
          JOIN sched.job j ON j.pool = in_pool AND j.job_id = in_job_id
          JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = r.worker_id
          WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.task_index BETWEEN low AND high
          ORDER BY 1, 2 LIMIT in_limit) x;
    RETURN (
        SELECT (to_jsonb(j) - ARRAY['expired', 'tasks', 'running', 'succeeded', 'failed',
                                    'cancelled', 'aborted', 'admission', 'slurm_origin'])
            || CASE j.kind WHEN 'graph'
                           THEN jsonb_build_object('notify', s.notify, 'notify_error', s.notify_error)
                           ELSE to_jsonb(s) - ARRAY['pool', 'job_id', 'step', 'name'] END
            || jsonb_build_object('tasks', task_rows, 'attempts', attempt_rows,
                'after', ARRAY(SELECT d.after_job_id FROM sched.dependency d
                               WHERE d.pool = in_pool AND d.job_id = in_job_id ORDER BY 1),
                'counts', jsonb_build_object('total', j.tasks, 'running', j.running,
                    'pending', j.tasks - j.running - j.succeeded - j.failed - j.cancelled - j.aborted,
                    'succeeded', j.succeeded, 'failed', j.failed, 'cancelled', j.cancelled,
                    'aborted', j.aborted))
        FROM sched.job j JOIN sched.step s ON s.pool = in_pool AND s.job_id = in_job_id AND s.step = 0
        WHERE j.pool = in_pool AND j.job_id = in_job_id);
END
$$;

-- The last attempt of a job's first failed task.
CREATE OR REPLACE FUNCTION sched.first_failure(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, name text, cause text, exit_code int4, signal int4, detail text)
LANGUAGE plpgsql AS $$
DECLARE
    first record;
BEGIN
    SELECT r.task_index, r.gang_id INTO first FROM sched.task r
    WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.state = 'failed' ORDER BY r.task_index LIMIT 1;
    -- If the task is a gang, the attempt is that of its first failed member.
    RETURN QUERY
    SELECT first.task_index, s.name, a.cause, a.exit_code, a.signal, a.detail
    FROM (SELECT r.job_id, r.task_index, r.step, r.attempts FROM sched.task r
          WHERE r.pool = in_pool AND r.job_id = coalesce(first.gang_id, in_job_id) AND r.state = 'failed'
            AND r.task_index >= CASE WHEN first.gang_id IS NULL THEN first.task_index ELSE 0 END
          ORDER BY r.task_index LIMIT 1) t
    JOIN sched.step s ON s.pool = in_pool AND s.job_id = t.job_id AND s.step = t.step
    JOIN sched.attempt a ON a.pool = in_pool AND a.job_id = t.job_id
        AND a.task_index = t.task_index AND a.attempt = t.attempts;
END
$$;

-- The newest in_limit jobs. NULL for in_states or in_user selects all. The replicas of services
-- are left out.
CREATE OR REPLACE FUNCTION sched.jobs(in_pool int4, in_states text[], in_user text, in_limit int8)
RETURNS TABLE (job_id int8, name text, user_name text, kind text, state text, priority int4,
               tasks int8, running int8, succeeded int8, failed int8, submitted_at timestamptz,
               started_at timestamptz, finished_at timestamptz)
LANGUAGE plpgsql AS $$
BEGIN
    RETURN QUERY
    SELECT j.job_id, j.name, j.user_name, j.kind, j.state, j.priority, j.tasks, j.running,
           j.succeeded, j.failed, j.submitted_at, j.started_at, j.finished_at
    FROM sched.job j WHERE j.pool = in_pool AND NOT j.expired AND j.kind <> 'service'
      AND (in_states IS NULL OR j.state = ANY (in_states))
      AND (in_user IS NULL OR j.user_name = in_user)
    ORDER BY j.job_id DESC LIMIT in_limit;
END
$$;
