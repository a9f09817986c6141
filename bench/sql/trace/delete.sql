-- Deletes up to $3 rows of the trace $1 and the policy $2, and returns their number.
WITH deleted AS (
    DELETE FROM bench_trace.jobs j
    WHERE j.trace = $1 AND j.policy = $2 AND j.submit_order <= (
        SELECT min(x.submit_order) + $3::int8 - 1 FROM bench_trace.jobs x
        WHERE x.trace = $1 AND x.policy = $2)
    RETURNING 1)
SELECT count(*) FROM deleted
