SELECT pool, worker_id, host FROM sched.worker
