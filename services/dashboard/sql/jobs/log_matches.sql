-- The first 200 lines that contain $3 in the output of job $2 in pool $1, or of its task $4.
SELECT task_index, attempt, stream, encode(line, 'base64') AS line
FROM sched.search_output($2::int8, $1::int4, $3::text, 200, $4::int8)
