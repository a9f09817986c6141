-- The checks of hooks and of deadlocks. See 0001_problems.sql.

CREATE OR REPLACE FUNCTION dbos_problem.failed_hooks()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $body$
BEGIN
    RETURN QUERY
    SELECT 'hook_failed'::text AS kind, h.pool || '/' || h.name,
           format('the hook %s fails for job %s: %s', h.name, c.job_id, c.error),
           format('correct the function; the workers try again within a minute. To discard its calls, run `dbos sql -c %s`',
                  dbos_problem.word(format('SELECT sched.remove_hook(%s, $$%s$$)', h.pool, h.name)))
    FROM sched.hook h CROSS JOIN LATERAL (
        SELECT x.job_id, x.error FROM sched.hook_call x WHERE x.pool = h.pool AND x.name = h.name AND x.error IS NOT NULL
        LIMIT 1) c;
END
$body$;

-- A user's own schema os keeps the views from being installed.
CREATE OR REPLACE FUNCTION dbos_problem.deadlocked_jobs()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF EXISTS (SELECT 1 FROM pg_catalog.pg_namespace n JOIN pg_catalog.pg_roles r ON r.oid = n.nspowner
               WHERE n.nspname = 'dbos_os' AND r.rolsuper) THEN
        RETURN QUERY
        SELECT 'jobs_deadlocked'::text AS kind, d.pool || '/' || d.job_id, d.description,
               format('end one of these jobs, as with `dbos job cancel %s --pool %s`, and take the locks in one order',
                      d.job_id, d.pool)
        FROM dbos_os.deadlocks() d;
    END IF;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.hooks AS SELECT * FROM dbos_problem.failed_hooks();
CREATE OR REPLACE VIEW dbos_problem.deadlocks AS SELECT * FROM dbos_problem.deadlocked_jobs();
