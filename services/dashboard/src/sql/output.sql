-- The stored output of job $2 in pool $1, by task. $3 selects one task. The task is NULL unless there are several.
SELECT data, CASE WHEN $3::int8 IS NULL AND (SELECT tasks > 1 FROM sched.job WHERE pool = $1::int4 AND job_id = $2::int8)
                  THEN task_index END
FROM sched.output
WHERE job_id = $2::int8 AND pool = $1::int4 AND ($3::int8 IS NULL OR task_index = $3)
ORDER BY task_index, position
