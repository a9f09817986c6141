-- What was running ten seconds ago?
-- This needs the present.
SELECT job_id, task_index, worker_id, started_at
FROM sched.running AS OF SYSTEM TIME '-10s'
