-- Retries job $2 of pool $1, unless it has run again since it ended at $3.
SELECT sched.retry($1::int4, $2::int8)
WHERE NOT EXISTS (SELECT 1 FROM sched.job WHERE pool = $1 AND job_id = $2
                  AND finished_at IS DISTINCT FROM $3::text::timestamptz)
