-- The newest jobs of pool $1 with an id below $2.
SELECT job_id, name, user_name, kind, state, tasks, running, succeeded, failed, submitted_at,
       started_at, finished_at
FROM sched.job
WHERE pool = $1::int4 AND job_id < $2::int8 AND kind <> 'service' AND NOT expired
ORDER BY job_id DESC LIMIT 51
