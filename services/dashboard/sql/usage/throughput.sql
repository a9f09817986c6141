-- The jobs and attempts that ended per minute in pool $2, and its tasks, in steps of $1 seconds.
SELECT at, 60 * jobs / seconds AS jobs, 60 * attempts / seconds AS attempts,
       60 * failed_attempts / seconds AS failed, waiting_s / seconds AS waiting, running_s / seconds AS running
FROM dbos_usage.sample WHERE step_s = $1::int4 AND pool = $2::int4 AND kind = 'throughput' ORDER BY at
