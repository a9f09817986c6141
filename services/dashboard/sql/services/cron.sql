-- The schedules of pool $1, without the first $3. $2 selects one schedule.
-- Only those that contain $4, unless that is NULL.
SELECT c.name, c.schedule, c.time_zone, (c.spec -> 'command')::text AS command, c.next_at,
       c.last_job_id, j.state AS last_state, c.error
FROM sched.cron c LEFT JOIN sched.job j ON j.pool = $1 AND j.job_id = c.last_job_id
WHERE c.pool = $1::int4 AND ($2::text IS NULL OR c.name = $2)
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', c.name, c.spec -> 'command')), lower($4)) > 0)
ORDER BY c.name LIMIT 51 OFFSET $3::int8
