-- Helpers of all job procedures.

CREATE OR REPLACE FUNCTION sched.require(in_condition bool, in_message text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_condition IS NOT TRUE THEN
        RAISE EXCEPTION '%', in_message USING ERRCODE = '22023';
    END IF;
END
$$;

-- Refuses an object with a key outside in_known, so that a misspelt option is not ignored.
CREATE OR REPLACE FUNCTION sched.check_keys(in_object jsonb, in_known text[])
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM sched.require(jsonb_typeof(in_object) = 'object', 'expected a JSON object');
    PERFORM sched.require(false,
        format('unknown key "%s"; the keys are %s', k, array_to_string(in_known, ', ')))
    FROM jsonb_object_keys(in_object - in_known) k;
END
$$;

-- S3: locks the pool, creating it on first use. Returns the time, which is read after the lock so
-- that it follows the order of the pool's transactions.
CREATE OR REPLACE FUNCTION sched.lock_pool(in_pool int4)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.pool p WHERE p.pool = in_pool FOR UPDATE;
    IF NOT FOUND THEN
        -- The random start makes it unlikely that two pools on one machine pick the same ports.
        INSERT INTO sched.pool (pool, port_cursor) VALUES (in_pool, floor(random() * 65536))
        ON CONFLICT DO NOTHING;
        PERFORM 1 FROM sched.pool p WHERE p.pool = in_pool FOR UPDATE;
    END IF;
    RETURN clock_timestamp();
END
$$;

-- S4: true if the client decides when the transaction ends. PostgreSQL cannot tell, so a session
-- there sets the setting itself.
CREATE OR REPLACE FUNCTION sched.in_explicit_transaction() RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(current_setting('dbos.in_explicit_transaction', true) = 'on', false);
END
$$;

-- A hook: under the access rules it refuses a job that the current role may not read.
CREATE OR REPLACE FUNCTION sched.require_readable(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
END
$$;

CREATE OR REPLACE FUNCTION sched.require_job(in_pool int4, in_job_id int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM sched.job j WHERE j.pool = in_pool AND j.job_id = in_job_id AND NOT j.expired;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'there is no job %', in_job_id USING ERRCODE = 'P0002';
    END IF;
    PERFORM sched.require_readable(in_pool, in_job_id);
END
$$;

-- A user's processor seconds at in_now, with a half-life of one day. The constant at the end keeps
-- the value from underflowing, which is an error in PostgreSQL.
CREATE OR REPLACE FUNCTION sched.usage(
    in_usage_s float8, in_cpus int8, in_updated_at timestamptz, in_now timestamptz)
RETURNS float8 LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    elapsed_s float8 := greatest(date_part('epoch', in_now - in_updated_at), 0);
    mean_life float8 := 124649;
    decay     float8 := exp(-least(elapsed_s / mean_life, 50));
BEGIN
    RETURN in_usage_s * decay + in_cpus * mean_life * (1 - decay) + 1e-9::float8;
END
$$;
