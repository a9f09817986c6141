-- The open files of job $2 in pool $1, or of its task $3, without the first $4.
-- Only those that contain $5, unless that is NULL.
SELECT task_index, pid, fd, mode, local_path, user_name, path, in_branch FROM os.open_files
WHERE pool = $1::int4 AND job_id = $2::int8 AND ($3::int8 IS NULL OR task_index = $3)
  AND ($5::text IS NULL OR strpos(lower(concat_ws(' ', pid, local_path)), lower($5)) > 0)
ORDER BY task_index, pid, fd LIMIT 51 OFFSET $4::int8
