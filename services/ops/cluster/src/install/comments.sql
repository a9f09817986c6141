-- The comments on the usage samples. The manual's tables of columns show this text.

COMMENT ON SCHEMA dbos_usage IS 'A week of samples of resource use.';

COMMENT ON TABLE dbos_usage.sample IS
    'One row per subject and step of time, for a week. Each sample counts in three rows, so select one `step_s`. Divide a figure by `seconds` to get the rate or mean that its comment names.';
COMMENT ON COLUMN dbos_usage.sample.pool IS 'The pool. Nodes and queues are in pool 0.';
COMMENT ON COLUMN dbos_usage.sample.kind IS
    '`node`, `worker`, `pool`, `task`, `job`, `throughput` or `queue`.';
COMMENT ON COLUMN dbos_usage.sample.step_s IS 'The length of the step: 10, 300 or 3600.';
COMMENT ON COLUMN dbos_usage.sample.id IS
    'The id of the node or job, a queue''s time of creation in microseconds, or 0.';
COMMENT ON COLUMN dbos_usage.sample.name IS
    'The name of the worker or queue, a task''s index, or empty.';
COMMENT ON COLUMN dbos_usage.sample.at IS 'The start of the step.';
COMMENT ON COLUMN dbos_usage.sample.seconds IS
    'The time that the row''s samples cover. Every figure is a sum over that time.';
COMMENT ON COLUMN dbos_usage.sample.last_round_s IS 'The length of the last round of samples.';
COMMENT ON COLUMN dbos_usage.sample.measured_until IS 'The end of that round.';
COMMENT ON COLUMN dbos_usage.sample.expires_at IS 'When the row is deleted.';
COMMENT ON COLUMN dbos_usage.sample.cpu_s IS 'Processors in use.';
COMMENT ON COLUMN dbos_usage.sample.memory_byte_s IS
    'Bytes of anonymous and shared memory in RAM. A page counts for each process that maps it.';
COMMENT ON COLUMN dbos_usage.sample.stored_byte_s IS 'Bytes in a node''s directory.';
COMMENT ON COLUMN dbos_usage.sample.read_bytes IS
    'Traffic from local disks, without reads from the page cache.';
COMMENT ON COLUMN dbos_usage.sample.written_bytes IS 'Traffic to local disks.';
COMMENT ON COLUMN dbos_usage.sample.received_bytes IS
    'Traffic received on TCP connections, including loopback.';
COMMENT ON COLUMN dbos_usage.sample.sent_bytes IS 'Traffic sent on them.';
COMMENT ON COLUMN dbos_usage.sample.waiting_s IS
    'A queue''s messages, or the tasks of the first 10,000 entries in a pool''s queue.';
COMMENT ON COLUMN dbos_usage.sample.running_s IS 'A pool''s running tasks, without services.';
COMMENT ON COLUMN dbos_usage.sample.dead_s IS 'A queue''s dead letters.';
COMMENT ON COLUMN dbos_usage.sample.jobs IS 'Ended jobs per second.';
COMMENT ON COLUMN dbos_usage.sample.attempts IS 'Ended attempts per second.';
COMMENT ON COLUMN dbos_usage.sample.failed_attempts IS 'Those of them that did not exit with 0.';
