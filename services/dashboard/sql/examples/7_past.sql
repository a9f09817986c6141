-- What was running ten seconds ago?
SELECT job_id, task_index, worker_id, started_at
FROM sched.running AS OF SYSTEM TIME '-10s'
