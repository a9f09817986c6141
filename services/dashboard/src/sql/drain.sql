-- Changes the reason for the drain of worker $2 in pool $1 from $3 to $4. NULL means no drain.
SELECT sched.drain($1::int4, $2::int4, $4::text)
WHERE NOT EXISTS (SELECT 1 FROM sched.worker WHERE pool = $1 AND worker_id = $2
                  AND drain_reason IS DISTINCT FROM $3::text)
