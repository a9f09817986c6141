-- The last 300 chunks or 128 KiB of output of job $2 in pool $1, before position $3.
SELECT position, task_index, attempt, stream, encode(data, 'base64') AS data, is_first
FROM (SELECT *, sum(length(data)) OVER (ORDER BY position DESC) - length(data) AS later_bytes,
             count(*) OVER () < 300 AND position = min(position) OVER () AS is_first
      FROM (SELECT * FROM sched.output
            WHERE job_id = $2::int8 AND pool = $1::int4 AND position < $3::int8
            ORDER BY position DESC LIMIT 300) newest) counted
WHERE later_bytes < 131072 ORDER BY position
