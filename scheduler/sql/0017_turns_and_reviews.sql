-- Atomic tasks that take turns, reviews that followers wait for, and the sandbox's directory.

-- A sandboxed task that lacks its directory runs in a read-only one. Existing schedules and services
-- keep a writable /tmp instead. The column below tells the first run of this file from a later one.
DO $$
DECLARE
    mark      jsonb := '{"DBOS_TASK_SCRATCH": "1"}';
    keys      text[] := '{sandbox, atomic, review, serializable, branch}';
    has_rules bool := to_regclass('sched.sandbox_role') IS NOT NULL
                      OR EXISTS (SELECT 1 FROM sched.pool p WHERE p.sandbox IS NOT NULL);
BEGIN
    IF EXISTS (SELECT 1 FROM pg_attribute a
               WHERE a.attrelid = 'sched.job'::regclass AND a.attname = 'serial_since')
    THEN
        RETURN;
    END IF;
    UPDATE sched.cron SET spec = spec
        || jsonb_build_object('env', coalesce(nullif(spec -> 'env', 'null'), '{}') || mark)
    WHERE has_rules OR spec ?| keys;
    UPDATE sched.service_version SET spec = spec
        || jsonb_build_object('env', coalesce(nullif(spec -> 'env', 'null'), '{}') || mark)
    WHERE has_rules OR spec ?| keys;
    UPDATE sched.launch l SET spec = (l.spec::jsonb
        || jsonb_build_object('env', coalesce(l.spec::jsonb -> 'env', '{}') || mark))::text
    FROM sched.replica r
    WHERE l.pool = r.pool AND l.job_id = r.job_id AND (has_rules OR l.spec::jsonb ?| keys);
END
$$;

-- See sched.after_conflict. Since serial_since, the job's tasks start one at a time.
ALTER TABLE sched.job ADD COLUMN IF NOT EXISTS conflicts int8,
                      ADD COLUMN IF NOT EXISTS serial_since timestamptz;

-- See jobs/reviews.sql. review is open or dropped, and NULL once the branch is merged.
ALTER TABLE sched.success ADD COLUMN IF NOT EXISTS review text;
CREATE INDEX IF NOT EXISTS success_unmerged ON sched.success (pool, job_id, task_index)
    WHERE review IS NOT NULL;
UPDATE sched.success x SET review = 'open' FROM sched.step s
WHERE s.review AND x.pool = s.pool AND x.job_id = s.job_id AND x.review IS NULL
  AND NOT EXISTS (SELECT 1 FROM sched.input i WHERE i.pool = x.pool AND i.job_id = x.job_id
                  AND i.task_index = x.task_index AND i.attempt = x.attempt);

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;
