-- Submits the job $2 to the pool $1. Returns its id, and why no worker could run it.
SELECT job_id, sched.warning($1, job_id) FROM sched.submit($1, $2::text::jsonb) AS job_id
