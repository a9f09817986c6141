-- The pools of workers.
SELECT pool FROM sched.pool ORDER BY pool LIMIT 1000
