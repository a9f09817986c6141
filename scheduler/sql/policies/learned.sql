-- The learned policy: a linear model predicts the logarithm of a task's run time.

-- The inputs of the prediction. Times are logarithms, and the time limit replaces missing history.
CREATE OR REPLACE FUNCTION sched.features(
    in_last_s float8, in_previous_s float8, in_mean_log_s float8, in_same_request bool,
    in_cpus int4, in_time_limit_s float8)
RETURNS float8[] LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    bound float8 := ln(2 + coalesce(in_time_limit_s, in_last_s, 3600));
    last  float8 := coalesce(ln(2 + in_last_s), bound);
    same  float8 := (in_same_request IS TRUE)::int4;
BEGIN
    RETURN ARRAY[1, bound, last, coalesce(ln(2 + in_previous_s), last),
                 coalesce(in_mean_log_s, last), same * (last - bound), same,
                 ln(1 + in_cpus::float8)];
END
$$;

CREATE OR REPLACE FUNCTION sched.dot(a float8[], b float8[])
RETURNS float8 LANGUAGE sql IMMUTABLE AS $$
    SELECT a[1] * b[1] + a[2] * b[2] + a[3] * b[3] + a[4] * b[4]
         + a[5] * b[5] + a[6] * b[6] + a[7] * b[7] + a[8] * b[8]
$$;

-- One step of online quantile regression on the logarithm of the run time.
CREATE OR REPLACE FUNCTION sched.learn(in_pool int4, in_features float8[], in_run_s float8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.model m SET samples = m.samples + 1, weights = ARRAY(
        SELECT x.w + m.rate * x.f / sqrt(sched.dot(in_features, in_features))
            * (m.quantile - (sched.dot(m.weights, in_features) > ln(2 + in_run_s))::int4)
        FROM unnest(m.weights, in_features) WITH ORDINALITY AS x (w, f, n) ORDER BY x.n)
    WHERE m.pool = in_pool;
END
$$;

-- FIFO that backfills the shortest predicted run time first. A prediction may be too short and so
-- delay the head. Once an entry has waited for patience_s, the time limits replace the predictions.
CREATE OR REPLACE FUNCTION sched.policy_learned(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT p.job_id, p.task_index,
           CASE WHEN bool_or(p.is_overdue) OVER () THEN p.time_limit_s ELSE p.run_s END,
           p.run_s, 'pack', NULL::int4
    FROM (SELECT c.job_id, c.task_index, c.priority, c.time_limit_s,
                 date_part('epoch', in_now - c.queued_at) > m.patience_s AS is_overdue,
                 least(c.time_limit_s, exp(least(30, greatest(0, sched.dot(m.weights, sched.features(
                     a.last_s, a.previous_s, a.mean_log_s, a.last_request = c.request, c.cpus,
                     c.time_limit_s)))))) AS run_s
          FROM sched.candidates(in_pool) c
          JOIN sched.account a ON a.pool = in_pool AND a.user_name = c.user_name
          JOIN sched.model m ON m.pool = in_pool) p
    ORDER BY p.priority DESC, p.job_id, p.task_index
$$;
