-- Cancels job $2 of pool $1, unless it has left the state $3.
SELECT sched.cancel($1::int4, $2::int8)
WHERE NOT EXISTS (SELECT 1 FROM sched.job WHERE pool = $1 AND job_id = $2 AND state <> $3::text)
