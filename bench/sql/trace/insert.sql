-- Inserts the JSON array of rows $3 for the trace $1 and the policy $2.
INSERT INTO bench_trace.jobs (trace, policy, submit_order, job_number, user_number, cpus, submit_s,
                              wait_s, run_s, time_limit_s, bounded_slowdown)
SELECT $1::text, $2::text, r.*
FROM jsonb_to_recordset($3::text::jsonb) AS r (
    submit_order int8, job_number int8, user_number int8, cpus int4, submit_s int8,
    wait_s int8, run_s int8, time_limit_s int8, bounded_slowdown float8)
