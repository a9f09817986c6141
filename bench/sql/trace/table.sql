-- The results of `dbos bench sched --trace`.
CREATE SCHEMA IF NOT EXISTS bench_trace;

CREATE TABLE IF NOT EXISTS bench_trace.jobs (
    trace            text   NOT NULL,
    policy           text   NOT NULL,
    submit_order     int8   NOT NULL,
    job_number       int8   NOT NULL,
    user_number      int8   NOT NULL,
    cpus             int4   NOT NULL,
    submit_s         int8   NOT NULL,
    wait_s           int8   NOT NULL,
    run_s            int8   NOT NULL,
    time_limit_s     int8   NOT NULL,
    bounded_slowdown float8 NOT NULL,
    PRIMARY KEY (trace, policy, submit_order)
);

COMMENT ON TABLE bench_trace.jobs IS
    'One row for each job and policy of dbos bench sched --trace. A run replaces the rows of its trace and policies.';
COMMENT ON COLUMN bench_trace.jobs.trace IS 'The name of the trace''s file, without its directory.';
COMMENT ON COLUMN bench_trace.jobs.policy IS 'The policy, as --policy spelt it.';
COMMENT ON COLUMN bench_trace.jobs.submit_order IS 'The job''s position in the order of submission, from 1.';
COMMENT ON COLUMN bench_trace.jobs.job_number IS 'The job''s number in the trace.';
COMMENT ON COLUMN bench_trace.jobs.user_number IS 'The user''s number in the trace, or -1 if it is unknown.';
COMMENT ON COLUMN bench_trace.jobs.cpus IS 'The processors that the job held.';
COMMENT ON COLUMN bench_trace.jobs.submit_s IS 'The time of submission, in seconds on the trace''s clock.';
COMMENT ON COLUMN bench_trace.jobs.wait_s IS 'The seconds from submission to start under this policy.';
COMMENT ON COLUMN bench_trace.jobs.run_s IS 'The seconds that the job ran, at most the user''s estimate.';
COMMENT ON COLUMN bench_trace.jobs.time_limit_s IS 'The limit that the policy saw: the user''s estimate, or run_s with --exact.';
COMMENT ON COLUMN bench_trace.jobs.bounded_slowdown IS 'max(1, (wait_s + run_s) / max(run_s, 10)).';
