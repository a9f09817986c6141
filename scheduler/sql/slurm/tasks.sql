-- What squeue, sacct and scontrol show of the jobs $2: one row for each task or range of unstarted
-- tasks, and one for a gang. It begins at the task $3, and has $4 rows of each job at most. With $5 it
-- leaves out the tasks that have ended.
SELECT j.pool, j.job_id, j.name, j.user_name, j.kind, j.priority, j.throttle, j.comment, j.held,
       CASE j.kind WHEN 'gang' THEN j.state ELSE t.state END AS state,
       CASE j.kind WHEN 'gang' THEN j.tasks ELSE coalesce(j.members, 1) END AS nodes, t.gang_id,
       t.first_index, t.task_index, t.stride, t.attempts, q.hold,
       t.state = 'waiting' AS is_dependent, j.running >= j.throttle AS is_throttled,
       CASE WHEN q.hold = '' THEN sched.quota_slots($1, q.user_name, q.cpus) < q.members END
           AS is_over_quota,
       r.stop IS NOT NULL AS is_stopping, s.cwd, s.requeue, s.controls -> 'slurm' AS slurm,
       s.command[1] AS command, s.labels, coalesce(s.resources, r.resources) AS resources,
       coalesce(r.cpus, s.cpus, q.cpus) AS cpus, coalesce(r.memory, s.memory, q.memory) AS memory,
       coalesce(s.time_limit_s, r.time_limit_s, q.time_limit_s) AS time_limit_s,
       a.cause, a.exit_code, a.signal, a.cpu_s, a.peak_memory,
       date_part('epoch', j.submitted_at) AS submitted_s, date_part('epoch', q.queued_at) AS queued_s,
       date_part('epoch', coalesce(r.started_at, a.started_at)) AS started_s,
       date_part('epoch', coalesce(a.finished_at, j.finished_at)) AS ended_s,
       date_part('epoch', now()) AS now_s,
       (SELECT string_agg(CASE d.kind WHEN 'end' THEN 'afterany:' WHEN 'failure' THEN 'afternotok:'
                          ELSE 'afterok:' END || (d.after_job_id + d.pool * 1000000000::int8)
                          || '(unfulfilled)', ',')
        FROM sched.dependency d WHERE d.pool = $1 AND d.job_id = j.job_id) AS dependency,
       CASE WHEN j.conditions ? 'after_tasks' THEN (
           SELECT string_agg(concat(CASE WHEN d.task_index >= 0 THEN 'aftercorr:'
                                         WHEN d.kind = 'end' THEN 'afterany:'
                                         WHEN d.kind = 'failure' THEN 'afternotok:' ELSE 'afterok:' END,
                                    d.after_job_id + d.pool * 1000000000::int8,
                                    CASE WHEN d.task_index < 0 THEN '_' || d.after_index ELSE '_*' END,
                                    '(unfulfilled)'), ',' ORDER BY d.task_index, d.after_job_id, d.after_index)
           FROM sched.task_dependency d
           WHERE d.pool = $1 AND d.job_id = j.job_id AND d.task_index IN (-1, t.task_index))
       END AS task_dependency,
       CASE WHEN j.kind <> 'gang' THEN array_remove(ARRAY[coalesce(r.worker_id, a.worker_id)], NULL)
            WHEN j.state <> 'pending' THEN ARRAY(
           SELECT m.worker_id FROM sched.running m WHERE m.pool = $1 AND m.job_id = j.job_id
           UNION SELECT m.worker_id FROM sched.attempt m
           WHERE m.pool = $1 AND m.job_id = j.job_id AND m.attempt = t.attempts ORDER BY 1) END AS workers
FROM sched.job j
CROSS JOIN LATERAL (
    SELECT * FROM sched.task x WHERE x.pool = $1 AND x.job_id = j.job_id AND x.task_index >= $3::int8
      AND CASE j.kind WHEN 'gang' THEN x.task_index = 0
                      ELSE NOT $5::bool OR x.state IN ('waiting', 'pending', 'running') END
    ORDER BY x.task_index LIMIT $4::int8) t
LEFT JOIN sched.step s ON s.pool = $1 AND s.job_id = j.job_id AND s.step = t.step
LEFT JOIN sched.queue q ON q.pool = $1 AND q.job_id = j.job_id AND q.task_index = t.task_index
LEFT JOIN sched.running r ON r.pool = $1 AND r.job_id = j.job_id AND r.task_index = t.task_index
LEFT JOIN LATERAL (
    SELECT * FROM sched.attempt x WHERE x.pool = $1 AND x.job_id = j.job_id
      AND x.task_index BETWEEN t.task_index AND CASE j.kind WHEN 'gang' THEN 255 ELSE t.task_index END
      AND x.attempt = t.attempts AND t.state NOT IN ('waiting', 'pending')
    ORDER BY x.cause IN ('time_limit', 'worker_lost', 'out_of_memory') DESC, x.cause = 'gang', x.task_index
    LIMIT 1) a ON true
WHERE j.pool = $1 AND j.job_id = ANY ($2::int8[]) AND NOT j.expired
