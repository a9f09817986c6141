-- The stored output of job $2 in pool $1. $3 selects one task.
SELECT data FROM sched.output
WHERE job_id = $2::int8 AND pool = $1::int4 AND ($3::int8 IS NULL OR task_index = $3)
ORDER BY position
