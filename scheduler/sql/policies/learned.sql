-- Policies that predict run times from the job history.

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

CREATE OR REPLACE FUNCTION sched.dot(in_a float8[], in_b float8[])
RETURNS float8 LANGUAGE sql IMMUTABLE AS $$
    SELECT sum(x.a * x.b) FROM unnest(in_a, in_b) AS x (a, b)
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
