-- The newest jobs of pool $1 with an id below $2 in state $3, which is not 'succeeded'.
-- They belong to user $4, and their name contains $5. NULL selects all.
SELECT job_id, name, user_name, kind, state, tasks, running, succeeded, failed, submitted_at,
       started_at, finished_at
FROM sched.job
WHERE pool = $1::int4 AND state = $3::text AND state <> 'succeeded' AND job_id < $2::int8
  AND ($4::text IS NULL OR user_name = $4) AND ($5::text IS NULL OR strpos(name, $5) > 0)
  AND kind <> 'service' AND NOT expired
ORDER BY job_id DESC LIMIT 51
