-- The stored ids of the jobs $2 with the indexes $3, or NULL.
SELECT k.job_id, k.task_index,
       (SELECT s.id FROM sched.slurm_id s
        WHERE s.pool = $1 AND s.job_id = k.job_id AND s.task_index = k.task_index) AS id
FROM unnest($2::int8[], $3::int8[]) AS k (job_id, task_index)
