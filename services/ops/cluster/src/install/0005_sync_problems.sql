-- The checks of the workers' syncs, and of their messages about ended jobs. See 0001_problems.sql.

CREATE OR REPLACE FUNCTION dbos_problem.refused_syncs()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    -- Another error is repeated with each sync, for as long as it lasts.
    RETURN QUERY
    SELECT DISTINCT ON (f.pool, f.worker_id) 'sync_refused'::text AS kind,
           f.pool || '/' || f.worker_id,
           format('the database refuses %s of the worker %s: %s',
                  CASE WHEN f.job_id = 0 THEN 'the work' ELSE 'the report on job ' || f.job_id END,
                  coalesce(w.name, f.worker_id::text), f.error),
           'remove the cause, such as a constraint or a trigger on a table of the schema sched'
           || CASE WHEN f.job_id = 0 THEN ', or restore the scheduler with `dbos install`'
              ELSE format('; the report is then stored. To discard it, run `dbos job cancel %s --pool %s`',
                          f.job_id, f.pool) END
    FROM sched.refusal f LEFT JOIN sched.worker w ON w.pool = f.pool AND w.worker_id = f.worker_id
    WHERE f.job_id <> 0 OR f.failed_at > now() - interval '5 seconds'
    ORDER BY f.pool, f.worker_id, f.job_id;
END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.refused_notices()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT ON (n.pool) 'notify_refused'::text AS kind, n.pool::text,
           format('the topic of job %s refuses the message about its end', n.job_id),
           format('read the error with `dbos job show %s --pool %s`, and remove its cause; '
                  || 'the workers try again within a minute', n.job_id, n.pool)
    FROM sched.notice n WHERE n.failures >= 3 ORDER BY n.pool, n.job_id;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.workers AS
SELECT * FROM dbos_problem.refused_syncs() UNION ALL SELECT * FROM dbos_problem.refused_notices();
