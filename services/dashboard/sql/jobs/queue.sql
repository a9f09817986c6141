-- The queue of pool $1 by job id, without the first $2 entries. The policy decides the real order.
-- Only those that contain $3, unless that is NULL.
SELECT q.job_id, j.name, q.user_name, q.tasks, q.priority, q.cpus, q.resources::text AS resources, q.hold, q.queued_at
FROM (SELECT * FROM sched.queue x WHERE pool = $1::int4
        AND ($3::text IS NULL OR strpos(lower(concat_ws(' ', job_id, user_name,
            (SELECT name FROM sched.job WHERE pool = $1 AND job_id = x.job_id))), lower($3)) > 0)
      ORDER BY job_id, task_index LIMIT 51 OFFSET $2::int8) q
JOIN sched.job j ON j.pool = $1 AND j.job_id = q.job_id
ORDER BY q.job_id, q.task_index
