-- How each replica of service $2 in pool $1 last ended, newest first, without the first $3.
-- Only those that contain $4, unless that is NULL.
SELECT r.name || '-' || r.number AS instance, r.job_id, a.*
FROM sched.replica r,
     LATERAL (SELECT attempt, started_at, finished_at, cause, exit_code, signal, detail
              FROM sched.attempt WHERE pool = $1::int4 AND job_id = r.job_id
              ORDER BY task_index DESC, attempt DESC LIMIT 1) a
WHERE r.pool = $1::int4 AND r.name = $2::text
  AND ($4::text IS NULL OR strpos(lower(concat_ws(' ', r.name || '-' || r.number, a.cause, a.detail)), lower($4)) > 0)
ORDER BY a.finished_at DESC, r.number LIMIT 51 OFFSET $3::int8
