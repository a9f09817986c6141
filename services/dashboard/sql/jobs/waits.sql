-- What the running tasks of job $2 in pool $1 wait for, or its task $3, without the first $4.
-- Only those that contain $5, unless that is NULL.
SELECT task_index, kind, object, since, holder_pool, holder_job_id, holder_connection_id, holder_pid FROM os.waits
WHERE pool = $1::int4 AND job_id = $2::int8 AND ($3::int8 IS NULL OR task_index = $3)
  AND (connection_id IS NOT NULL OR pid IS NOT NULL)
  AND ($5::text IS NULL OR strpos(lower(concat_ws(' ', kind, object)), lower($5)) > 0)
ORDER BY task_index, since LIMIT 51 OFFSET $4::int8
