-- The comments on the job scheduler. The manual's tables of columns show this text.

COMMENT ON SCHEMA sched IS
    'The job scheduler''s tables and procedures. The schema `os` has simpler views of them.';

-- Jobs and tasks.

COMMENT ON TABLE sched.job IS 'One row per job.';
COMMENT ON COLUMN sched.job.pool IS 'The pool.';
COMMENT ON COLUMN sched.job.job_id IS 'The job''s id in its pool.';
COMMENT ON COLUMN sched.job.name IS 'Its name.';
COMMENT ON COLUMN sched.job.user_name IS 'The user who submitted it.';
COMMENT ON COLUMN sched.job.kind IS '`single`, `array`, `gang`, `graph` or `service`.';
COMMENT ON COLUMN sched.job.state IS
    '`pending`, `running`, `succeeded`, `failed`, `cancelled` or `aborted`.';
COMMENT ON COLUMN sched.job.priority IS 'Its priority. A higher one starts first.';
COMMENT ON COLUMN sched.job.throttle IS 'The most tasks that may run at once, or NULL.';
COMMENT ON COLUMN sched.job.shard IS 'The partition near which it wants to run, or NULL.';
COMMENT ON COLUMN sched.job.not_before IS 'The earliest start, or NULL.';
COMMENT ON COLUMN sched.job.cron IS 'The schedule that submitted it, or NULL.';
COMMENT ON COLUMN sched.job.due_at IS 'When that schedule was due.';
COMMENT ON COLUMN sched.job.tasks IS 'The number of its tasks.';
COMMENT ON COLUMN sched.job.running IS 'Its running tasks.';
COMMENT ON COLUMN sched.job.succeeded IS 'Its tasks that have succeeded.';
COMMENT ON COLUMN sched.job.failed IS 'Its tasks that have failed.';
COMMENT ON COLUMN sched.job.cancelled IS 'Its tasks that were cancelled.';
COMMENT ON COLUMN sched.job.aborted IS 'Its tasks that were aborted.';
COMMENT ON COLUMN sched.job.submitted_at IS 'When it was submitted.';
COMMENT ON COLUMN sched.job.started_at IS 'When its first task started.';
COMMENT ON COLUMN sched.job.cancelled_at IS 'When it was cancelled.';
COMMENT ON COLUMN sched.job.finished_at IS 'When it ended.';
COMMENT ON COLUMN sched.job.expired IS 'True while the workers delete it.';
COMMENT ON COLUMN sched.job.aborted_by IS 'The dependency whose end has aborted it.';
COMMENT ON COLUMN sched.job.held IS 'True while it is on hold.';
COMMENT ON COLUMN sched.job.conditions IS
    'The kind of each dependency that needs no success, by job id, and `singleton`.';
COMMENT ON COLUMN sched.job.max_failures IS
    'An array stops after this many failed tasks. NULL means no limit.';
COMMENT ON COLUMN sched.job.preemptible IS
    'True if a job of a higher priority may preempt its tasks.';
COMMENT ON COLUMN sched.job.notify IS
    'Empty if its end is published, and otherwise NULL. Its step 0 has the topic.';
COMMENT ON COLUMN sched.job.notify_error IS 'Unused. Its step 0 has the error.';
COMMENT ON COLUMN sched.job.comment IS 'Its submitter''s comment.';
COMMENT ON COLUMN sched.job.service_version IS 'The version of the service whose instance it is.';
COMMENT ON COLUMN sched.job.admission IS
    'The order in which the jobs entered the pool. It is NULL until then.';
COMMENT ON COLUMN sched.job.slurm_origin IS
    '`sbatch`, or `script` for another job whose tasks get Slurm''s variables.';
COMMENT ON COLUMN sched.job.members IS
    'For an array of several nodes, the size of each task''s gang.';
COMMENT ON COLUMN sched.job.array_id IS 'For the gang of such a task, the array''s job.';
COMMENT ON COLUMN sched.job.array_index IS 'For such a gang, the task''s index.';
COMMENT ON COLUMN sched.job.conflicts IS 'The count of conflicts among its atomic attempts.';
COMMENT ON COLUMN sched.job.serial_since IS
    'Since then, conflicts make its tasks start one at a time.';

COMMENT ON VIEW sched.task_list IS 'One row per task, with its state.';
COMMENT ON COLUMN sched.task_list.pool IS 'The pool.';
COMMENT ON COLUMN sched.task_list.job_id IS 'The job.';
COMMENT ON COLUMN sched.task_list.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.task_list.name IS 'The name of its step.';
COMMENT ON COLUMN sched.task_list.state IS
    '`pending`, `running`, `succeeded`, `failed`, `cancelled` or `aborted`.';
COMMENT ON COLUMN sched.task_list.attempts IS 'How often it has started.';

COMMENT ON TABLE sched.task IS
    'One row per task, or per range of an array''s unstarted tasks. `sched.task_list` expands the ranges.';
COMMENT ON COLUMN sched.task.pool IS 'The pool.';
COMMENT ON COLUMN sched.task.job_id IS 'The job.';
COMMENT ON COLUMN sched.task.task_index IS 'The task''s index, or the last one of the range.';
COMMENT ON COLUMN sched.task.first_index IS 'The first index of the range.';
COMMENT ON COLUMN sched.task.stride IS 'The distance between its indexes.';
COMMENT ON COLUMN sched.task.step IS 'The task''s row in `sched.step`.';
COMMENT ON COLUMN sched.task.state IS
    'As in `sched.task_list`, but `waiting` before the task enters the queue.';
COMMENT ON COLUMN sched.task.blockers IS 'Its predecessors that have not succeeded.';
COMMENT ON COLUMN sched.task.attempts IS 'How often it has started.';
COMMENT ON COLUMN sched.task.failures IS 'Its failed attempts, which count against `retries`.';
COMMENT ON COLUMN sched.task.losses IS 'Its attempts that were lost with their worker.';
COMMENT ON COLUMN sched.task.gang_id IS 'In an array of several nodes, the job of its latest gang.';

COMMENT ON TABLE sched.step IS
    'One row per command of a job, with its needs. A graph has one for each of its named tasks, and any other job has one.';
COMMENT ON COLUMN sched.step.pool IS 'The pool.';
COMMENT ON COLUMN sched.step.job_id IS 'The job.';
COMMENT ON COLUMN sched.step.step IS 'The step''s number, from 0.';
COMMENT ON COLUMN sched.step.name IS 'Its name in the graph.';
COMMENT ON COLUMN sched.step.command IS 'The program and its arguments.';
COMMENT ON COLUMN sched.step.cwd IS 'The working directory.';
COMMENT ON COLUMN sched.step.cpus IS 'The processors that each task needs.';
COMMENT ON COLUMN sched.step.memory IS 'The bytes of memory that each task needs.';
COMMENT ON COLUMN sched.step.resources IS 'The other resources that each task needs, by name.';
COMMENT ON COLUMN sched.step.labels IS 'The labels that the worker must have.';
COMMENT ON COLUMN sched.step.time_limit_s IS 'The time limit of an attempt.';
COMMENT ON COLUMN sched.step.retries IS 'How often a failed task runs again.';
COMMENT ON COLUMN sched.step.requeue IS 'True if a task runs again after the loss of its worker.';
COMMENT ON COLUMN sched.step.atomic IS
    'True if each attempt runs in a branch, which is merged if it succeeds.';
COMMENT ON COLUMN sched.step.review IS 'True if that branch is left for a review.';
COMMENT ON COLUMN sched.step.branch IS 'The existing branch in which the tasks run.';
COMMENT ON COLUMN sched.step.controls IS
    'Further keys of the specification, such as `retry_delay_s`, `grace_s` and `signal`.';
COMMENT ON COLUMN sched.step.serializable IS
    'True if the merge of each attempt compares what it has read.';
COMMENT ON COLUMN sched.step.notify IS 'In step 0, the topic on which the job''s end is published.';
COMMENT ON COLUMN sched.step.notify_error IS 'In step 0, why that publication has failed.';

COMMENT ON TABLE sched.launch IS
    'One row per step, with what a worker starts. It may hold secrets.';
COMMENT ON COLUMN sched.launch.pool IS 'The pool.';
COMMENT ON COLUMN sched.launch.job_id IS 'The job.';
COMMENT ON COLUMN sched.launch.step IS 'The step''s number.';
COMMENT ON COLUMN sched.launch.spec IS 'The specification, as JSON text.';

COMMENT ON TABLE sched.environment IS
    'One row per job with a stored environment. It may hold secrets.';
COMMENT ON COLUMN sched.environment.pool IS 'The pool.';
COMMENT ON COLUMN sched.environment.job_id IS 'The job.';
COMMENT ON COLUMN sched.environment.variables IS 'The variables, as JSON text.';

COMMENT ON TABLE sched.running IS 'One row per running attempt.';
COMMENT ON COLUMN sched.running.pool IS 'The pool.';
COMMENT ON COLUMN sched.running.job_id IS 'The job.';
COMMENT ON COLUMN sched.running.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.running.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.running.step IS 'The task''s row in `sched.step`.';
COMMENT ON COLUMN sched.running.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.running.serial IS 'The number of the worker''s last order about it.';
COMMENT ON COLUMN sched.running.stop IS 'Why the worker was told to stop it, or NULL.';
COMMENT ON COLUMN sched.running.is_service IS 'True for an instance of a service.';
COMMENT ON COLUMN sched.running.cpus IS 'The processors that it has reserved.';
COMMENT ON COLUMN sched.running.memory IS 'The bytes of memory that it has reserved.';
COMMENT ON COLUMN sched.running.resources IS 'The other resources that it has reserved.';
COMMENT ON COLUMN sched.running.time_limit_s IS 'Its time limit.';
COMMENT ON COLUMN sched.running.estimate_s IS 'The run time that the policy expects.';
COMMENT ON COLUMN sched.running.request IS 'A text that is equal for jobs that look alike.';
COMMENT ON COLUMN sched.running.features IS 'The inputs of the learned policy''s prediction.';
COMMENT ON COLUMN sched.running.port IS 'The port of an instance or a gang member.';
COMMENT ON COLUMN sched.running.peers IS 'The addresses of its gang''s members.';
COMMENT ON COLUMN sched.running.healthy IS 'True if the instance passes its health check.';
COMMENT ON COLUMN sched.running.health_at IS 'When `healthy` last changed.';
COMMENT ON COLUMN sched.running.started_at IS 'When it started.';
COMMENT ON COLUMN sched.running.signals IS 'All signals that were sent to it.';
COMMENT ON COLUMN sched.running.pmi_port IS 'The port of its gang''s process manager, for MPI.';

COMMENT ON TABLE sched.attempt IS 'One row per ended attempt: the accounting.';
COMMENT ON COLUMN sched.attempt.pool IS 'The pool.';
COMMENT ON COLUMN sched.attempt.job_id IS 'The job.';
COMMENT ON COLUMN sched.attempt.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.attempt.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.attempt.user_name IS 'The job''s user.';
COMMENT ON COLUMN sched.attempt.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.attempt.cpus IS 'The processors that it had reserved.';
COMMENT ON COLUMN sched.attempt.started_at IS 'When it started.';
COMMENT ON COLUMN sched.attempt.finished_at IS 'When it ended.';
COMMENT ON COLUMN sched.attempt.cause IS
    'Why it ended: `exit`, `signal`, `time_limit`, `cpu_limit`, `out_of_memory`, `not_started`, `cancelled`, `preempted`, `requeued`, `released` by the end of a Slurm script, `gang`, `unhealthy`, `conflict`, `not_merged`, `worker_lost`, `worker_stopped`, or `returned` by a worker that drains or finds an instance''s port taken.';
COMMENT ON COLUMN sched.attempt.exit_code IS 'Its exit code, or NULL.';
COMMENT ON COLUMN sched.attempt.signal IS 'The signal that ended it, or NULL.';
COMMENT ON COLUMN sched.attempt.cpu_s IS 'The processor time that it used.';
COMMENT ON COLUMN sched.attempt.peak_memory IS 'Its peak memory, in bytes.';
COMMENT ON COLUMN sched.attempt.limits IS 'How the worker enforced its limits.';
COMMENT ON COLUMN sched.attempt.detail IS 'More about the cause.';

COMMENT ON TABLE sched.output IS 'One row per chunk of a job''s output.';
COMMENT ON COLUMN sched.output.job_id IS 'The job.';
COMMENT ON COLUMN sched.output.pool IS 'The pool.';
COMMENT ON COLUMN sched.output.position IS 'The order of arrival within the job.';
COMMENT ON COLUMN sched.output.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.output.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.output.chunk IS 'The order within the attempt.';
COMMENT ON COLUMN sched.output.stream IS
    '`stdout`, `stderr`, or `notice` for the scheduler''s remarks.';
COMMENT ON COLUMN sched.output.data IS 'The bytes.';
COMMENT ON COLUMN sched.output.is_indexed IS 'True if the index for searches has the chunk.';

COMMENT ON TABLE sched.output_size IS 'One row per job that has output.';
COMMENT ON COLUMN sched.output_size.job_id IS 'The job.';
COMMENT ON COLUMN sched.output_size.pool IS 'The pool.';
COMMENT ON COLUMN sched.output_size.last_position IS 'The position of its newest chunk.';
COMMENT ON COLUMN sched.output_size.bytes IS 'The size of its stored output.';
COMMENT ON COLUMN sched.output_size.dropped_bytes IS 'The output that was not stored.';
COMMENT ON COLUMN sched.output_size.is_indexed IS
    'True while the index for searches has all its output.';

-- The queue and dependencies.

COMMENT ON TABLE sched.queue IS 'One row per waiting task, range of tasks or gang.';
COMMENT ON COLUMN sched.queue.pool IS 'The pool.';
COMMENT ON COLUMN sched.queue.job_id IS 'The job.';
COMMENT ON COLUMN sched.queue.task_index IS 'Its row in `sched.task`.';
COMMENT ON COLUMN sched.queue.hold IS
    'Empty if it may start. Otherwise the reason, such as `time`, `throttle` or `unfit`.';
COMMENT ON COLUMN sched.queue.lane IS
    'Its lane, which holds one user''s entries with similar needs.';
COMMENT ON COLUMN sched.queue.priority IS 'The job''s priority.';
COMMENT ON COLUMN sched.queue.user_name IS 'The job''s user.';
COMMENT ON COLUMN sched.queue.request IS 'A text that is equal for jobs that look alike.';
COMMENT ON COLUMN sched.queue.tasks IS 'The number of tasks that it stands for.';
COMMENT ON COLUMN sched.queue.members IS 'The tasks that start together.';
COMMENT ON COLUMN sched.queue.cpus IS 'The processors that each task needs.';
COMMENT ON COLUMN sched.queue.memory IS 'The bytes of memory that each task needs.';
COMMENT ON COLUMN sched.queue.resources IS 'The other resources that each task needs.';
COMMENT ON COLUMN sched.queue.labels IS 'The labels that the worker must have.';
COMMENT ON COLUMN sched.queue.shard IS 'The partition near which it wants to run.';
COMMENT ON COLUMN sched.queue.time_limit_s IS 'The time limit of an attempt.';
COMMENT ON COLUMN sched.queue.queued_at IS
    'When it entered the queue. It is in the future while the hold is `time`.';
COMMENT ON COLUMN sched.queue.is_restricted IS 'True if it may use only some workers.';
COMMENT ON COLUMN sched.queue.allowed IS
    'The workers that meet its service''s placement condition.';
COMMENT ON COLUMN sched.queue.allowed_at IS
    'The pool''s `replica_starts` when `allowed` was computed.';
COMMENT ON COLUMN sched.queue.is_throttled IS 'True if it may get the hold `throttle`.';
COMMENT ON COLUMN sched.queue.fit_round IS 'The pool''s `fit_round` when it got the hold `unfit`.';

COMMENT ON TABLE sched.reservation IS
    'One row per worker that is reserved for the entry at the head of the queue.';
COMMENT ON COLUMN sched.reservation.pool IS 'The pool.';
COMMENT ON COLUMN sched.reservation.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.reservation.cpus IS
    'The processors that it will have to spare once that entry has started.';
COMMENT ON COLUMN sched.reservation.memory IS 'The same for memory, in bytes.';
COMMENT ON COLUMN sched.reservation.resources IS 'The same for other resources.';

COMMENT ON TABLE sched.edge IS 'One row per dependency within a graph.';
COMMENT ON COLUMN sched.edge.pool IS 'The pool.';
COMMENT ON COLUMN sched.edge.job_id IS 'The job.';
COMMENT ON COLUMN sched.edge.task_index IS 'The task that runs first.';
COMMENT ON COLUMN sched.edge.next_index IS 'The task that waits for it.';

COMMENT ON TABLE sched.dependency IS 'One row per unmet dependency between jobs.';
COMMENT ON COLUMN sched.dependency.pool IS 'The pool.';
COMMENT ON COLUMN sched.dependency.job_id IS 'The job that waits.';
COMMENT ON COLUMN sched.dependency.after_job_id IS 'The job that it waits for.';
COMMENT ON COLUMN sched.dependency.kind IS '`failure` or `end`. NULL stands for success.';

COMMENT ON TABLE sched.task_dependency IS 'One row per unmet dependency on a task of an array.';
COMMENT ON COLUMN sched.task_dependency.pool IS 'The pool.';
COMMENT ON COLUMN sched.task_dependency.job_id IS 'The job that waits.';
COMMENT ON COLUMN sched.task_dependency.task_index IS
    'The task that waits, or -1 for the whole job.';
COMMENT ON COLUMN sched.task_dependency.after_job_id IS 'The array that it waits for.';
COMMENT ON COLUMN sched.task_dependency.after_index IS 'The task that it waits for.';
COMMENT ON COLUMN sched.task_dependency.kind IS '`success`, `failure` or `end`.';

COMMENT ON TABLE sched.backlog IS 'One row per job with a large operation in progress.';
COMMENT ON COLUMN sched.backlog.pool IS 'The pool.';
COMMENT ON COLUMN sched.backlog.job_id IS 'The job.';
COMMENT ON COLUMN sched.backlog.queued_at IS 'When the operation was queued.';
COMMENT ON COLUMN sched.backlog.drop_as IS 'The state that the job''s queued tasks are to get.';
COMMENT ON COLUMN sched.backlog.last_follower IS 'The followers up to this job have seen its end.';

COMMENT ON TABLE sched.task_backlog IS
    'One row per range of ended tasks whose followers have yet to see that.';
COMMENT ON COLUMN sched.task_backlog.pool IS 'The pool.';
COMMENT ON COLUMN sched.task_backlog.job_id IS 'The job.';
COMMENT ON COLUMN sched.task_backlog.first_index IS 'The first task of the range.';
COMMENT ON COLUMN sched.task_backlog.last_index IS 'The last one.';
COMMENT ON COLUMN sched.task_backlog.last_follower IS
    'The followers up to this job have seen the end of the first task.';

COMMENT ON TABLE sched.request IS
    'One row per request of an explicit transaction that is not applied yet.';
COMMENT ON COLUMN sched.request.pool IS 'The pool.';
COMMENT ON COLUMN sched.request.requested_at IS 'When it was made.';
COMMENT ON COLUMN sched.request.job_id IS 'The job.';
COMMENT ON COLUMN sched.request.action IS 'Such as `admit`, `cancel`, `retry` or `modify`.';
COMMENT ON COLUMN sched.request.after IS 'The dependencies of a job to admit.';
COMMENT ON COLUMN sched.request.arguments IS 'The arguments of another action.';

COMMENT ON TABLE sched.notice IS
    'One row per message about an ended job that is not published yet.';
COMMENT ON COLUMN sched.notice.pool IS 'The pool.';
COMMENT ON COLUMN sched.notice.job_id IS 'The job.';
COMMENT ON COLUMN sched.notice.id IS 'The message''s id.';
COMMENT ON COLUMN sched.notice.payload IS 'The message.';
COMMENT ON COLUMN sched.notice.failures IS 'How often its publication has failed.';
COMMENT ON COLUMN sched.notice.retry_at IS 'When a worker tries again. NULL means at once.';

COMMENT ON TABLE sched.gang_key IS 'One row per running gang.';
COMMENT ON COLUMN sched.gang_key.pool IS 'The pool.';
COMMENT ON COLUMN sched.gang_key.job_id IS 'The job.';
COMMENT ON COLUMN sched.gang_key.secret IS 'The secret by which its members know each other.';

COMMENT ON TABLE sched.slurm_id IS
    'One row per job or task with a stored id for Slurm''s commands.';
COMMENT ON COLUMN sched.slurm_id.pool IS 'The pool.';
COMMENT ON COLUMN sched.slurm_id.job_id IS 'The job.';
COMMENT ON COLUMN sched.slurm_id.task_index IS 'The task, or -1 for the job itself.';
COMMENT ON COLUMN sched.slurm_id.id IS 'The id that those commands show.';

-- Workers.

COMMENT ON TABLE sched.worker IS
    'One row per worker. Read `state` and `last_seen` from `sched.worker_list`.';
COMMENT ON COLUMN sched.worker.pool IS 'The pool.';
COMMENT ON COLUMN sched.worker.worker_id IS 'The worker''s id in its pool.';
COMMENT ON COLUMN sched.worker.name IS 'Its name.';
COMMENT ON COLUMN sched.worker.host IS 'The address at which others reach its tasks.';
COMMENT ON COLUMN sched.worker.state IS '`ready`, `draining`, `stopped` or `lost`.';
COMMENT ON COLUMN sched.worker.cpus IS 'The processors that it offers.';
COMMENT ON COLUMN sched.worker.memory IS 'The bytes of memory that it offers.';
COMMENT ON COLUMN sched.worker.resources IS 'The other resources that it offers, by name.';
COMMENT ON COLUMN sched.worker.labels IS 'Its labels, which a job''s constraints name.';
COMMENT ON COLUMN sched.worker.shards IS 'The partitions that are near it.';
COMMENT ON COLUMN sched.worker.limits IS 'How it enforces the limits of tasks.';
COMMENT ON COLUMN sched.worker.free_cpus IS 'The processors that no task has reserved.';
COMMENT ON COLUMN sched.worker.free_memory IS 'The memory that no task has reserved.';
COMMENT ON COLUMN sched.worker.free_resources IS 'The other resources that no task has reserved.';
COMMENT ON COLUMN sched.worker.tasks IS 'The number of its running attempts.';
COMMENT ON COLUMN sched.worker.serial IS 'The count of the orders that it was given.';
COMMENT ON COLUMN sched.worker.last_seen IS
    'Its last sync. It stands still while the worker is quiet.';
COMMENT ON COLUMN sched.worker.lease_until IS
    'The end of its lease. It is up to ten minutes ahead while the worker is quiet.';
COMMENT ON COLUMN sched.worker.machine IS
    'Workers with the same value share that machine''s processors and memory.';
COMMENT ON COLUMN sched.worker.budget_id IS 'The id of the first such worker, once there are two.';
COMMENT ON COLUMN sched.worker.unix_user IS 'The Unix user under which it runs.';
COMMENT ON COLUMN sched.worker.drain_reason IS 'Why an administrator has drained it.';
COMMENT ON COLUMN sched.worker.quiet_lease_s IS
    'The length of its lease while it is quiet, and otherwise NULL.';
COMMENT ON COLUMN sched.worker.hostname IS 'The name of its machine.';
COMMENT ON COLUMN sched.worker.is_stopping IS 'True once it has begun to stop, as after SIGTERM.';

COMMENT ON VIEW sched.worker_list IS
    'One row per worker. An expired lease shows as `lost` at once.';
COMMENT ON COLUMN sched.worker_list.pool IS 'The pool.';
COMMENT ON COLUMN sched.worker_list.worker_id IS 'The worker''s id in its pool.';
COMMENT ON COLUMN sched.worker_list.name IS 'Its name.';
COMMENT ON COLUMN sched.worker_list.host IS 'The address at which others reach its tasks.';
COMMENT ON COLUMN sched.worker_list.state IS '`ready`, `draining`, `stopped` or `lost`.';
COMMENT ON COLUMN sched.worker_list.tasks IS 'The number of its running attempts.';
COMMENT ON COLUMN sched.worker_list.cpus IS 'The processors that it offers.';
COMMENT ON COLUMN sched.worker_list.free_cpus IS 'The processors that no task has reserved.';
COMMENT ON COLUMN sched.worker_list.memory IS 'The bytes of memory that it offers.';
COMMENT ON COLUMN sched.worker_list.free_memory IS 'The memory that no task has reserved.';
COMMENT ON COLUMN sched.worker_list.resources IS 'The other resources that it offers, by name.';
COMMENT ON COLUMN sched.worker_list.free_resources IS
    'The other resources that no task has reserved.';
COMMENT ON COLUMN sched.worker_list.labels IS 'Its labels, which a job''s constraints name.';
COMMENT ON COLUMN sched.worker_list.shards IS 'The partitions that are near it.';
COMMENT ON COLUMN sched.worker_list.limits IS 'How it enforces the limits of tasks.';
COMMENT ON COLUMN sched.worker_list.last_seen IS 'Its last sync or heartbeat.';

COMMENT ON TABLE sched.lease IS
    'One row per ready or draining worker, with its lease from `sched.renew`.';
COMMENT ON COLUMN sched.lease.pool IS 'The pool.';
COMMENT ON COLUMN sched.lease.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.lease.lease_until IS
    'The worker is lost once both this lease and that in `sched.worker` have run out.';

COMMENT ON TABLE sched.refusal IS
    'One row per end of an attempt that the database refuses, or per worker whose sync has an error.';
COMMENT ON COLUMN sched.refusal.pool IS 'The pool.';
COMMENT ON COLUMN sched.refusal.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.refusal.job_id IS
    'The job, or 0 for an error that is not about an attempt.';
COMMENT ON COLUMN sched.refusal.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.refusal.error IS 'The error''s message.';
COMMENT ON COLUMN sched.refusal.failed_at IS 'The last try.';
COMMENT ON COLUMN sched.refusal.report IS 'The end of the attempt, as `sched.sync` takes it.';
COMMENT ON COLUMN sched.refusal.ended_at IS 'When the attempt ended.';
COMMENT ON COLUMN sched.refusal.cpus IS 'The processors that the attempt had reserved.';

COMMENT ON TABLE sched.process IS
    'One row per process of a running task, as its worker last saw it. `os.processes` is easier to read.';
COMMENT ON COLUMN sched.process.pool IS 'The pool.';
COMMENT ON COLUMN sched.process.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.process.job_id IS 'The job.';
COMMENT ON COLUMN sched.process.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.process.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.process.pid IS
    'The process id on the worker''s machine. The row with 0 sums up the omitted processes.';
COMMENT ON COLUMN sched.process.parent_pid IS 'Its parent''s id.';
COMMENT ON COLUMN sched.process.name IS 'Its program''s name.';
COMMENT ON COLUMN sched.process.command IS 'Its command line.';
COMMENT ON COLUMN sched.process.state IS 'Its state.';
COMMENT ON COLUMN sched.process.threads IS 'The number of its threads.';
COMMENT ON COLUMN sched.process.cpu_s IS 'The processor time that it has used.';
COMMENT ON COLUMN sched.process.cpu_percent IS 'Its present use of one processor.';
COMMENT ON COLUMN sched.process.memory_bytes IS 'Its memory.';
COMMENT ON COLUMN sched.process.started_at IS 'When it started.';
COMMENT ON COLUMN sched.process.omitted IS
    'In the row with the pid 0, the number of processes without a row.';

COMMENT ON TABLE sched.descriptor IS
    'One row per open file or listening socket of such a process. `os.open_files` and `os.ports` are easier to read.';
COMMENT ON COLUMN sched.descriptor.pool IS 'The pool.';
COMMENT ON COLUMN sched.descriptor.worker_id IS 'The worker.';
COMMENT ON COLUMN sched.descriptor.job_id IS 'The job.';
COMMENT ON COLUMN sched.descriptor.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.descriptor.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.descriptor.pid IS
    'The process. The row with 0 counts the omitted descriptors.';
COMMENT ON COLUMN sched.descriptor.fd IS 'The descriptor''s number.';
COMMENT ON COLUMN sched.descriptor.changed_at IS 'When the worker last changed this row.';
COMMENT ON COLUMN sched.descriptor.local_path IS 'The file''s path on the worker''s machine.';
COMMENT ON COLUMN sched.descriptor.mode IS 'Whether the file is open for reading, writing or both.';
COMMENT ON COLUMN sched.descriptor.inode IS 'The file''s inode number.';
COMMENT ON COLUMN sched.descriptor.user_name IS
    'For a file on a mount of the cluster, the user whose tree has it.';
COMMENT ON COLUMN sched.descriptor.path IS 'For such a file, its path in that tree.';
COMMENT ON COLUMN sched.descriptor.in_branch IS
    'For such a file, true if the mount shows a branch.';
COMMENT ON COLUMN sched.descriptor.locks IS
    'The locks that Linux holds or queues for a local file.';
COMMENT ON COLUMN sched.descriptor.protocol IS 'The socket''s protocol.';
COMMENT ON COLUMN sched.descriptor.address IS 'The address on which it listens.';
COMMENT ON COLUMN sched.descriptor.port IS 'Its port.';
COMMENT ON COLUMN sched.descriptor.omitted IS
    'In the row with the pid 0, the number of descriptors without a row.';

-- Hooks.

COMMENT ON TABLE sched.hook IS 'One row per function that runs after each attempt of a pool.';
COMMENT ON COLUMN sched.hook.pool IS 'The pool.';
COMMENT ON COLUMN sched.hook.name IS 'The function, with its schema.';

COMMENT ON TABLE sched.hook_call IS 'One row per pending call of a hook.';
COMMENT ON COLUMN sched.hook_call.pool IS 'The pool.';
COMMENT ON COLUMN sched.hook_call.name IS 'The function, with its schema.';
COMMENT ON COLUMN sched.hook_call.job_id IS 'The job.';
COMMENT ON COLUMN sched.hook_call.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.hook_call.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.hook_call.ended_at IS 'When the attempt ended.';
COMMENT ON COLUMN sched.hook_call.due_at IS
    'When a worker tries the call next. It is `-infinity` before the first try.';
COMMENT ON COLUMN sched.hook_call.tries IS 'How often a worker has tried it.';
COMMENT ON COLUMN sched.hook_call.error IS 'The error of the last try.';

-- Services and schedules.

COMMENT ON TABLE sched.service IS 'One row per service.';
COMMENT ON COLUMN sched.service.pool IS 'The pool.';
COMMENT ON COLUMN sched.service.name IS 'Its name.';
COMMENT ON COLUMN sched.service.replicas IS 'The number of instances that it should have.';
COMMENT ON COLUMN sched.service.version IS 'Its current version.';
COMMENT ON COLUMN sched.service.max_unavailable IS
    'How many instances an update may take away at once.';
COMMENT ON COLUMN sched.service.health_grace_s IS
    'An instance that is unhealthy for this long is restarted.';
COMMENT ON COLUMN sched.service.removed IS
    'True once it is removed, until its instances have ended.';
COMMENT ON COLUMN sched.service.scale_by IS 'The query that gives its number of replicas, or NULL.';
COMMENT ON COLUMN sched.service.min_replicas IS 'The least number that this query can set.';
COMMENT ON COLUMN sched.service.max_replicas IS 'The highest such number.';
COMMENT ON COLUMN sched.service.cooldown_s IS
    'How long the query must ask for fewer replicas before it gets them.';
COMMENT ON COLUMN sched.service.low_since IS 'The query has asked for fewer replicas since then.';
COMMENT ON COLUMN sched.service.scale_error IS 'The error of that query.';
COMMENT ON COLUMN sched.service.placement_error IS 'The error of its placement condition.';
COMMENT ON COLUMN sched.service.reverts IS 'A failed update is rolled back, unless this is false.';
COMMENT ON COLUMN sched.service.reverted_from IS 'The version that was rolled back in this way.';

COMMENT ON VIEW sched.service_list IS
    'One row per service, with the columns that every role may see.';
COMMENT ON COLUMN sched.service_list.pool IS 'The pool.';
COMMENT ON COLUMN sched.service_list.name IS 'Its name.';
COMMENT ON COLUMN sched.service_list.replicas IS 'The number of instances that it should have.';
COMMENT ON COLUMN sched.service_list.version IS 'Its current version.';
COMMENT ON COLUMN sched.service_list.removed IS
    'True once it is removed, until its instances have ended.';

COMMENT ON TABLE sched.service_version IS 'One row per version of a service.';
COMMENT ON COLUMN sched.service_version.pool IS 'The pool.';
COMMENT ON COLUMN sched.service_version.name IS 'The service.';
COMMENT ON COLUMN sched.service_version.version IS 'The version''s number.';
COMMENT ON COLUMN sched.service_version.spec IS 'Its specification.';
COMMENT ON COLUMN sched.service_version.rolled_out IS
    'True if all replicas have once been healthy on it.';
COMMENT ON COLUMN sched.service_version.replaces IS
    'The version that was current when it was created.';
COMMENT ON COLUMN sched.service_version.created_at IS 'When it was created.';

COMMENT ON TABLE sched.replica IS 'One row per instance of a service, which is a job.';
COMMENT ON COLUMN sched.replica.pool IS 'The pool.';
COMMENT ON COLUMN sched.replica.name IS 'The service.';
COMMENT ON COLUMN sched.replica.number IS 'The instance''s number.';
COMMENT ON COLUMN sched.replica.version IS 'The version that it runs.';
COMMENT ON COLUMN sched.replica.job_id IS 'Its job.';
COMMENT ON COLUMN sched.replica.is_extra IS 'True if it exists only during an update.';

COMMENT ON VIEW sched.endpoint IS 'One row per running instance of a service, with its address.';
COMMENT ON COLUMN sched.endpoint.pool IS 'The pool.';
COMMENT ON COLUMN sched.endpoint.service IS 'The service.';
COMMENT ON COLUMN sched.endpoint.instance IS 'The instance''s name.';
COMMENT ON COLUMN sched.endpoint.version IS 'The version that it runs.';
COMMENT ON COLUMN sched.endpoint.host IS 'Its worker''s address.';
COMMENT ON COLUMN sched.endpoint.port IS 'Its port.';
COMMENT ON COLUMN sched.endpoint.healthy IS
    'True if it passes its health check, is not being stopped, and its worker has a lease.';
COMMENT ON COLUMN sched.endpoint.job_id IS 'Its job.';
COMMENT ON COLUMN sched.endpoint.worker_id IS 'Its worker.';

COMMENT ON TABLE sched.finisher IS
    'One row per old version of a service that runs until its workflows have ended.';
COMMENT ON COLUMN sched.finisher.pool IS 'The pool.';
COMMENT ON COLUMN sched.finisher.name IS 'The service.';
COMMENT ON COLUMN sched.finisher.version IS 'The old version.';
COMMENT ON COLUMN sched.finisher.job_id IS 'The job of its instance.';
COMMENT ON COLUMN sched.finisher.application_version IS
    'The application version of those workflows.';

COMMENT ON TABLE sched.cron IS 'One row per schedule.';
COMMENT ON COLUMN sched.cron.pool IS 'The pool.';
COMMENT ON COLUMN sched.cron.name IS 'Its name.';
COMMENT ON COLUMN sched.cron.schedule IS 'Its cron expression.';
COMMENT ON COLUMN sched.cron.time_zone IS 'The time zone of that expression.';
COMMENT ON COLUMN sched.cron.spec IS 'The specification of its jobs.';
COMMENT ON COLUMN sched.cron.next_at IS
    'When it is next due. It is NULL while the schedule is paused.';
COMMENT ON COLUMN sched.cron.last_job_id IS 'The last job that it submitted.';
COMMENT ON COLUMN sched.cron.error IS 'Why it has failed to submit a job.';
COMMENT ON COLUMN sched.cron.overlap IS
    'What it does while its last job runs: `allow`, `skip`, `queue` or `replace`.';
COMMENT ON COLUMN sched.cron.missed IS
    'What it does about missed times: `recent`, `skip`, `once` or `all`.';
COMMENT ON COLUMN sched.cron.enabled_at IS 'When it was added or last resumed.';

-- Atomic tasks.

COMMENT ON TABLE sched.success IS 'One row per attempt of an atomic task that has committed.';
COMMENT ON COLUMN sched.success.pool IS 'The pool.';
COMMENT ON COLUMN sched.success.job_id IS 'The job.';
COMMENT ON COLUMN sched.success.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.success.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.success.branch IS 'The attempt''s branch.';
COMMENT ON COLUMN sched.success.review IS
    '`open` or `dropped` for a review. It is NULL once the branch is merged.';

COMMENT ON TABLE sched.input IS
    'One row per file, directory or table that such an attempt has read, as it was at the attempt''s end.';
COMMENT ON COLUMN sched.input.pool IS 'The pool.';
COMMENT ON COLUMN sched.input.job_id IS 'The job.';
COMMENT ON COLUMN sched.input.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.input.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.input.position IS 'The input''s number.';
COMMENT ON COLUMN sched.input.kind IS '`table`, `file`, `directory` or `unknown`.';
COMMENT ON COLUMN sched.input.name IS 'A table''s name, a path, or why the inputs are unknown.';
COMMENT ON COLUMN sched.input.user_name IS 'The user whose tree has the path.';
COMMENT ON COLUMN sched.input.table_oid IS 'The table''s oid.';
COMMENT ON COLUMN sched.input.spans IS 'The keys and ranges that it read of the table.';
COMMENT ON COLUMN sched.input.fingerprint IS
    'A digest of what it read. It is NULL for a path that did not exist.';

COMMENT ON TABLE sched.written IS
    'One row per part of what a merged attempt has written to a directory or a table.';
COMMENT ON COLUMN sched.written.pool IS 'The pool.';
COMMENT ON COLUMN sched.written.job_id IS 'The job.';
COMMENT ON COLUMN sched.written.table_oid IS 'The table''s oid, or 0 for a directory.';
COMMENT ON COLUMN sched.written.name IS 'The directory''s path, or the table''s name.';
COMMENT ON COLUMN sched.written.user_name IS
    'The user whose tree has the directory. It is empty for a table.';
COMMENT ON COLUMN sched.written.task_index IS 'The task''s index in its job.';
COMMENT ON COLUMN sched.written.attempt IS 'The attempt''s number.';
COMMENT ON COLUMN sched.written.part IS 'The part''s number.';
COMMENT ON COLUMN sched.written.written_at IS 'When it was recorded.';
COMMENT ON COLUMN sched.written.entries IS
    'For a directory, each name''s fingerprints before and after.';
COMMENT ON COLUMN sched.written.writes IS 'For a table, the encoded writes.';
COMMENT ON COLUMN sched.written.has_deleted IS 'True if they delete a row.';
COMMENT ON COLUMN sched.written.lowest_key IS 'The lowest key among them.';
COMMENT ON COLUMN sched.written.highest_key IS 'The highest one.';

COMMENT ON TABLE sched.follower IS
    'One row per dependency within a pipeline of atomic jobs. It stays once it is met, for reruns.';
COMMENT ON COLUMN sched.follower.pool IS 'The pool.';
COMMENT ON COLUMN sched.follower.job_id IS 'The job that follows.';
COMMENT ON COLUMN sched.follower.after_job_id IS 'The job that it follows.';

-- Pools, quotas and policies.

COMMENT ON TABLE sched.pool IS
    'One row per pool, with its settings and counters. The row appears on first use.';
COMMENT ON COLUMN sched.pool.pool IS 'The pool''s number. Pool 0 is the default.';
COMMENT ON COLUMN sched.pool.policy IS 'The scheduling policy. `sched.use_policy` sets it.';
COMMENT ON COLUMN sched.pool.policy_error IS 'The policy''s last error.';
COMMENT ON COLUMN sched.pool.lease_s IS
    'Setting: the workers'' lease, at least 2 seconds. The default is 10.';
COMMENT ON COLUMN sched.pool.losses_max IS
    'Setting: the lost workers after which a task fails. The default is 4.';
COMMENT ON COLUMN sched.pool.keep IS
    'Setting: workers delete a job, with its output and accounting, this long after its end. The default is 7 days.';
COMMENT ON COLUMN sched.pool.lane_window IS
    'Setting: the entries of each lane that a policy sees. The default is 16.';
COMMENT ON COLUMN sched.pool.first_port IS
    'Setting: the first port for instances and gang members. The default is 61000.';
COMMENT ON COLUMN sched.pool.last_port IS 'Setting: the last such port. The default is 65535.';
COMMENT ON COLUMN sched.pool.port_cursor IS 'Where the search for a free port goes on.';
COMMENT ON COLUMN sched.pool.last_job_id IS 'The highest job id so far.';
COMMENT ON COLUMN sched.pool.last_worker_id IS 'The highest worker id so far.';
COMMENT ON COLUMN sched.pool.next_tick IS 'When the periodic work is next due.';
COMMENT ON COLUMN sched.pool.reserved_job_id IS 'The job for which workers are reserved, or NULL.';
COMMENT ON COLUMN sched.pool.reserved_task_index IS 'Its entry in the queue.';
COMMENT ON COLUMN sched.pool.reserved_priority IS 'Its priority.';
COMMENT ON COLUMN sched.pool.sandbox IS
    'If it is set, all tasks run in a sandbox, and may ask for these grants at most.';
COMMENT ON COLUMN sched.pool.names IS
    'Setting: its names as a partition of Slurm. The first one is shown.';
COMMENT ON COLUMN sched.pool.replica_starts IS
    'The count of started instances. A change makes placement conditions run again.';
COMMENT ON COLUMN sched.pool.fit_round IS
    'The count of the workers'' changes after which an unfit entry may fit.';
COMMENT ON COLUMN sched.pool.preempt_offset IS
    'The number of entries for which preemption has found no room.';
COMMENT ON COLUMN sched.pool.admitted_requests IS
    'The count of jobs that explicit transactions have submitted.';
COMMENT ON COLUMN sched.pool.slurm_cursor IS
    'Where the search for a free id of `sched.slurm_id` goes on.';
COMMENT ON COLUMN sched.pool.exchanges IS
    'The count of changes that a program outside the database has seen.';
COMMENT ON COLUMN sched.pool.first_worker_id IS
    'Workers with a lower id have joined before a rollback.';
COMMENT ON COLUMN sched.pool.has_quiet IS 'True if the pool may have a quiet worker.';

COMMENT ON TABLE sched.issued IS
    'One row per pool, with the counters that a rollback does not take back.';
COMMENT ON COLUMN sched.issued.pool IS 'The pool.';
COMMENT ON COLUMN sched.issued.exchanges IS
    'The count of changes that a program outside the database has seen.';
COMMENT ON COLUMN sched.issued.last_job_id IS 'The highest job id so far.';
COMMENT ON COLUMN sched.issued.last_worker_id IS 'The highest worker id so far.';

COMMENT ON TABLE sched.quota IS 'One row per user with quotas for jobs. NULL means no limit.';
COMMENT ON COLUMN sched.quota.pool IS 'The pool.';
COMMENT ON COLUMN sched.quota.user_name IS 'The user.';
COMMENT ON COLUMN sched.quota.cpus IS 'The most processors of its running tasks.';
COMMENT ON COLUMN sched.quota.waiting_jobs IS 'The most jobs that have not started.';
COMMENT ON COLUMN sched.quota.priority IS 'The highest priority of its jobs.';

COMMENT ON VIEW sched.quotas IS 'One row per user and quota for jobs, with its use.';
COMMENT ON COLUMN sched.quotas.pool IS 'The pool.';
COMMENT ON COLUMN sched.quotas.role_name IS 'The user.';
COMMENT ON COLUMN sched.quotas.quota IS '`cpus`, `waiting_jobs` or `priority`.';
COMMENT ON COLUMN sched.quotas.limit_value IS 'The limit, or NULL.';
COMMENT ON COLUMN sched.quotas.used IS 'The present use.';

COMMENT ON TABLE sched.account IS 'One row per user, with the recent usage that policies read.';
COMMENT ON COLUMN sched.account.pool IS 'The pool.';
COMMENT ON COLUMN sched.account.user_name IS 'The user.';
COMMENT ON COLUMN sched.account.usage_s IS
    'Its reserved processor seconds, in which older use counts less.';
COMMENT ON COLUMN sched.account.cpus IS 'The processors of its running tasks.';
COMMENT ON COLUMN sched.account.updated_at IS 'When `usage_s` was computed.';
COMMENT ON COLUMN sched.account.last_s IS 'The run time of its last complete attempt.';
COMMENT ON COLUMN sched.account.previous_s IS 'That of the one before.';
COMMENT ON COLUMN sched.account.mean_log_s IS
    'A moving average of the logarithms of its run times.';
COMMENT ON COLUMN sched.account.last_request IS 'The `request` of its last complete attempt.';

COMMENT ON TABLE sched.model IS 'One row per pool that learns run times for the policy `learned`.';
COMMENT ON COLUMN sched.model.pool IS 'The pool.';
COMMENT ON COLUMN sched.model.weights IS 'The weights of the regression.';
COMMENT ON COLUMN sched.model.samples IS 'The attempts from which it has learned.';
COMMENT ON COLUMN sched.model.rate IS 'The learning rate.';
COMMENT ON COLUMN sched.model.quantile IS 'The quantile of the run time that it predicts.';
COMMENT ON COLUMN sched.model.patience_s IS
    'Once an entry has waited this long, time limits replace the predictions.';

COMMENT ON TABLE sched.policy_switch IS
    'One row, whose lock orders the calls of `sched.use_policy`.';
COMMENT ON COLUMN sched.policy_switch.id IS 'The row''s key.';
COMMENT ON COLUMN sched.policy_switch.switched_at IS 'The time of the last call.';

-- Procedures for jobs.
COMMENT ON FUNCTION sched.submit(int4, jsonb) IS
    'Submits a job from a JSON specification, and returns its id.';
COMMENT ON FUNCTION sched.wait(int4, int8, float8) IS
    'Returns a job''s state once it has ended or the time is up.';
COMMENT ON FUNCTION sched.cancel(int4, int8) IS 'Cancels a job, as `dbos job cancel` does.';
COMMENT ON FUNCTION sched.retry(int4, int8) IS
    'Runs the tasks of an ended job again that did not succeed, as `dbos job retry` does.';
COMMENT ON FUNCTION sched.hold(int4, int8) IS 'Keeps a job''s waiting tasks from starting.';
COMMENT ON FUNCTION sched.release(int4, int8) IS 'Ends the hold of a job.';
COMMENT ON FUNCTION sched.modify(int4, int8, jsonb) IS
    'Changes a job''s name, comment, priority, throttle, start, time limit, retries, processors or memory.';
COMMENT ON FUNCTION sched.cancel_tasks(int4, int8, jsonb) IS 'Cancels some tasks of a job.';
COMMENT ON FUNCTION sched.requeue(int4, int8, jsonb) IS
    'Stops the running tasks of a job, or some of them, and queues them again.';
COMMENT ON FUNCTION sched.signal(int4, int8, int4, text, jsonb) IS
    'Sends a signal to the running tasks of a job, or to some of them.';
COMMENT ON FUNCTION sched.stale(int4, int8) IS
    'Lists the changed inputs and lost outputs of an atomic job.';
COMMENT ON FUNCTION sched.rerun(int4, int8, int8[]) IS
    'Runs some tasks of an atomic job again, with all that follow them or did not succeed.';
COMMENT ON FUNCTION sched.jobs(int4, text[], text, int8) IS
    'Lists jobs, as `dbos job list` does. A NULL argument selects all.';
COMMENT ON FUNCTION sched.describe(int4, int8, int8, int4) IS
    'Describes a job and its tasks, as `dbos job show` does.';
COMMENT ON FUNCTION sched.why(int4, int8) IS 'Says why a job''s tasks wait.';
COMMENT ON FUNCTION sched.warning(int4, int8) IS 'Says why no worker fits a job.';
COMMENT ON FUNCTION sched.first_failure(int4, int8) IS 'Says why a job has failed.';
COMMENT ON FUNCTION sched.read_output(int8, int4, int8, float8, int8) IS
    'Returns up to 64 chunks of a job''s output after a position. It may wait for one.';
COMMENT ON FUNCTION sched.search_output(int8, int4, text, int4, int8) IS
    'Returns the first lines of a job''s output that contain a text.';
COMMENT ON FUNCTION sched.search_jobs(int4, text, int4, int8) IS
    'Returns the newest jobs whose output contains a text, and the first such line of each.';

-- Procedures for services and schedules.
COMMENT ON FUNCTION sched.create_service(int4, text, int4, jsonb) IS
    'Creates a service with a number of replicas.';
COMMENT ON FUNCTION sched.update_service(int4, text, jsonb) IS
    'Merges a specification into a service''s current one, and rolls the new version out.';
COMMENT ON FUNCTION sched.scale_service(int4, text, int4) IS
    'Sets a service''s number of replicas.';
COMMENT ON FUNCTION sched.autoscale_service(int4, text, jsonb) IS
    'Sets a service''s rule for scaling, without a new version.';
COMMENT ON FUNCTION sched.roll_back_service(int4, text, int4) IS
    'Returns a service to an earlier version.';
COMMENT ON FUNCTION sched.remove_service(int4, text) IS 'Stops and removes a service.';
COMMENT ON FUNCTION sched.services(int4) IS 'Lists a pool''s services.';
COMMENT ON FUNCTION sched.service_versions(int4, text) IS 'Lists a service''s versions.';
COMMENT ON FUNCTION sched.service_replicas(int4, text) IS 'Lists a service''s instances.';
COMMENT ON FUNCTION sched.add_schedule(int4, text, text, text, jsonb) IS
    'Adds a schedule that submits a job at the times of a cron expression.';
COMMENT ON FUNCTION sched.pause_schedule(int4, text, bool) IS 'Pauses or resumes a schedule.';
COMMENT ON FUNCTION sched.remove_schedule(int4, text) IS 'Removes a schedule.';
COMMENT ON FUNCTION sched.cron_next(text, text, timestamptz) IS
    'Returns the next due time of a cron expression.';

-- Procedures for administrators and policies.
COMMENT ON FUNCTION sched.drain(int4, int4, text) IS
    'Drains a worker, with a reason. A NULL reason ends the drain.';
COMMENT ON FUNCTION sched.gets_login(text) IS
    'True if the role''s tasks get a login that acts as that role.';
COMMENT ON FUNCTION sched.use_policy(int4, text) IS 'Switches a pool''s scheduling policy.';
COMMENT ON FUNCTION sched.policies() IS 'Lists the scheduling policies.';
COMMENT ON FUNCTION sched.candidates(int4) IS
    'Returns the first entries of each lane, among which a policy chooses.';
COMMENT ON FUNCTION sched.set_quota(int4, text, text, int8) IS
    'Sets a user''s quota in a pool. NULL removes it.';
COMMENT ON FUNCTION sched.set_pool_sandbox(int4, jsonb) IS
    'Requires the sandbox in a pool, with these grants at most. NULL removes the rule.';
COMMENT ON FUNCTION sched.add_hook(int4, text) IS
    'Makes a function run once after each attempt of a pool. It takes the pool, the job, the task''s index and the attempt.';
COMMENT ON FUNCTION sched.remove_hook(int4, text) IS
    'Removes a hook. The workers discard its pending calls.';
COMMENT ON FUNCTION sched.tick(int4) IS
    'Does the periodic work, such as cron, and a step of large operations, while no worker runs.';

-- Procedures for workers.
COMMENT ON FUNCTION sched.join(int4, jsonb) IS 'Registers a worker, and returns its id.';
COMMENT ON FUNCTION sched.leave(int4, int4) IS 'Removes a worker and requeues its tasks.';
COMMENT ON FUNCTION sched.sync(int4, int4, int8, jsonb, bool) IS
    'Reports a worker''s events, renews its lease, schedules, and returns its new orders.';
COMMENT ON FUNCTION sched.note_error(int4, int4, text) IS
    'Records that a worker''s whole sync has failed, for `dbos.problems`.';
COMMENT ON FUNCTION sched.renew(int4, int4) IS
    'Renews a worker''s lease without the pool''s lock, while a sync waits.';
COMMENT ON FUNCTION sched.rest(int4, int4) IS
    'Makes an idle worker quiet, and returns its lease or NULL.';
COMMENT ON FUNCTION sched.beat(int4, int4) IS
    'Sends a quiet worker''s heartbeat. Returns false if it must sync.';
COMMENT ON FUNCTION sched.await_orders(int4, int4, int8, float8) IS
    'Waits for an order to a worker, or for a request that the next sync applies.';
COMMENT ON FUNCTION sched.append_output(int8, int4, int8, int4, int8, text[], bytea[], int8) IS
    'Stores output of an attempt.';
COMMENT ON FUNCTION sched.set_shards(int4, int4, int4[]) IS
    'Sets the partitions that are near a worker.';
COMMENT ON FUNCTION sched.expire(int4) IS
    'Marks one job as expired that has ended longer ago than the pool''s `keep`, and returns its id.';
COMMENT ON FUNCTION sched.purge_output(int8, int4) IS 'Deletes a part of an expired job''s output.';
COMMENT ON FUNCTION sched.purge(int4, int8) IS 'Deletes a part of an expired job.';
COMMENT ON FUNCTION sched.advance_reserved_ids(int4) IS
    'Moves the sequence `sched.job_thousands` up to the pool''s job ids.';
