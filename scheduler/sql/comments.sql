-- The comments on the paper's task scheduler. The manual's tables of columns show this text.

COMMENT ON TABLE worker IS
    'One row per worker of the DBOS paper''s minimal scheduler. The workers that run jobs are in `os.workers`. The primary key is (`p_key`, `worker_id`).';
COMMENT ON COLUMN worker.p_key IS 'The key, which is the partition key.';
COMMENT ON COLUMN worker.worker_id IS 'The worker''s id.';
COMMENT ON COLUMN worker.capacity IS 'Free slots: `slots` minus the worker''s unfinished tasks.';
COMMENT ON COLUMN worker.slots IS 'Total slots. It is 0 while the worker drains.';
COMMENT ON COLUMN worker.data_shard IS
    'The shard of data near the worker, for the locality policy.';
COMMENT ON COLUMN worker.url IS
    'Where to notify the worker of a pushed task. It is NULL if the worker only pulls.';
COMMENT ON COLUMN worker.last_seen IS
    'The time of the last heartbeat. It is up to ten minutes ahead while the worker is quiet.';

COMMENT ON TABLE task IS
    'One row per task of the DBOS paper''s minimal scheduler, which `dbos task` submits. Jobs and their tasks are in `os.jobs` and `os.tasks`. The primary key is (`p_key`, `task_id`).';
COMMENT ON COLUMN task.p_key IS 'The key, which is the partition key.';
COMMENT ON COLUMN task.task_id IS 'The task''s id. Workers take the lowest id first.';
COMMENT ON COLUMN task.worker_id IS 'The assigned worker, or -1.';
COMMENT ON COLUMN task.state IS '1 pending, 2 running, 3 finished with any exit code.';
COMMENT ON COLUMN task.attempts IS 'How often a worker has started the task.';
COMMENT ON COLUMN task.command IS 'What to run.';
COMMENT ON COLUMN task.exit_code IS 'NULL until the task has finished.';
COMMENT ON COLUMN task.submitted_at IS 'When it was submitted.';
COMMENT ON COLUMN task.started_at IS 'When a worker started it.';
COMMENT ON COLUMN task.finished_at IS 'When it finished.';

COMMENT ON TABLE sched.task_worker IS
    'One row per row of `worker` that has called `sched_check_in`.';
COMMENT ON COLUMN sched.task_worker.p_key IS 'The key, which is the partition key.';
COMMENT ON COLUMN sched.task_worker.worker_id IS 'The worker''s id.';
COMMENT ON COLUMN sched.task_worker.quiet_until IS
    'The worker is quiet while its `last_seen` has this value.';

-- Tasks.
COMMENT ON FUNCTION sched_submit(int4, int8, text) IS
    'Queues a paper task for the next free worker. Returns false if the id exists.';
COMMENT ON FUNCTION sched_place(int4, int8, text, text, int4) IS
    'Creates a paper task on the worker that a policy chooses. Returns the worker''s id, or -1.';
COMMENT ON FUNCTION sched_fifo(int4, int8) IS
    'Creates a paper task on the first worker with a free slot. Returns the worker''s id, or -1.';
COMMENT ON FUNCTION sched_least_loaded(int4, int8) IS
    'Creates a paper task on the worker with the most free slots. Returns the worker''s id, or -1.';
COMMENT ON FUNCTION sched_locality(int4, int8, int4) IS
    'Creates a paper task on the first free worker that holds a shard. Returns the worker''s id, or -1.';
COMMENT ON FUNCTION sched_push(int4, int8) IS
    'Assigns a queued paper task to the first free worker that has a `url`. The caller notifies that URL.';
COMMENT ON FUNCTION sched_pull(int4, int4, int4, float8) IS
    'Marks paper tasks as running on a worker, and returns them. It may wait for one.';
COMMENT ON FUNCTION sched_finish(int4, int4, int8, int4) IS
    'Records a paper task''s exit code and frees its slot. Returns false if the worker has lost the task.';
COMMENT ON FUNCTION sched_cancel(int4, int8) IS
    'Ends a paper task with exit code 143. Returns false if it had ended.';
COMMENT ON FUNCTION sched_wait(int4, int8, float8) IS
    'Waits for a paper task to finish. Returns its exit code, or NULL.';

-- Workers.
COMMENT ON FUNCTION sched_register(int4, int4, int4, int4, text) IS
    'Registers a worker for paper tasks. If the id exists, requeues its tasks and returns their number.';
COMMENT ON FUNCTION sched_join(int4, int4, int4, int4, text) IS
    'Registers a worker for paper tasks. Returns false if the id is taken.';
COMMENT ON FUNCTION sched_heartbeat(int4, int4, float8) IS
    'Updates a worker''s `last_seen` and calls `sched_reap`. Returns NULL if the caller was reaped.';
COMMENT ON FUNCTION sched_rest(int4, int4) IS
    'Makes a worker without paper tasks quiet, until its next `sched_heartbeat`. It needs the kernel.';
COMMENT ON FUNCTION sched_beat(int4, int4, float8) IS
    'A quiet worker''s heartbeat, which writes nothing. Returns false if it must call `sched_heartbeat`.';
COMMENT ON FUNCTION sched_last_seen(int4, int4) IS
    'Returns the time of a worker''s last heartbeat of either kind.';
COMMENT ON FUNCTION sched_wake(int4, int4) IS
    'Ends a worker''s quiet, and returns its `last_seen`. Call it before `sched_expire`.';
COMMENT ON FUNCTION sched_reap(int4, float8) IS
    'Removes the workers that have been silent for a time, and requeues their paper tasks.';
COMMENT ON FUNCTION sched_expire(int4, int4, timestamptz) IS
    'Removes one worker if its `last_seen` still has this value, and requeues its paper tasks.';
COMMENT ON FUNCTION sched_drain(int4, int4) IS
    'Stops new assignments to a worker, and requeues the paper tasks that it has not started.';
COMMENT ON FUNCTION sched_resume(int4, int4, int4, int8[]) IS
    'Ends a worker''s draining. It keeps the listed paper tasks, and its others are requeued.';
COMMENT ON FUNCTION sched_leave(int4, int4) IS 'Removes a worker and requeues its paper tasks.';
COMMENT ON FUNCTION sched_check_in(int4, int4, int8[]) IS
    'Frees the slots of cancelled and deleted paper tasks. Returns those that the worker must stop.';
COMMENT ON FUNCTION sched_release(int4, int4) IS 'A helper that requeues a worker''s paper tasks.';
COMMENT ON FUNCTION sched_release_dead(int4, int4) IS
    'As `sched_release`, for a dead worker. A task in its fifth attempt ends with exit code 125.';
COMMENT ON FUNCTION sched_recount(int4, int4) IS
    'A helper that computes a worker''s free slots again.';
