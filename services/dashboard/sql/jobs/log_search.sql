-- The newest jobs of pool $1 with an id below $2 whose output contains $3, each with its first match.
SELECT job_id, task_index, attempt, stream, encode(line, 'base64') AS line
FROM sched.search_jobs($1::int4, $3::text, 51, $2::int8)
