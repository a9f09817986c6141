-- Waits up to $3 seconds for the job $2 of the pool $1 to end. If it has ended, the row describes
-- the job and its first failed task.
SELECT sched.describe($1, $2, NULL, 1)::text,
       (SELECT to_jsonb(f)::text FROM sched.first_failure($1, $2) f)
FROM sched.wait($1, $2, $3) AS state
WHERE state NOT IN ('pending', 'running')
