-- Why the tasks of job $2 in pool $1 have not started.
SELECT task_index, tasks, reason, explanation FROM sched.why($1::int4, $2::int8)
