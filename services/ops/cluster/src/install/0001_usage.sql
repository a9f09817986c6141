-- A week of samples, which workers record. docs/reference/usage.md describes the columns.
--
-- The pool is the partition key, and nodes and queues count as pool 0. Samples thus go only to
-- partitions that heartbeats write to anyway. Every figure is a sum, so the same addition merges
-- rounds into a longer step, and several workers' tasks into a job.
CREATE SCHEMA IF NOT EXISTS dbos_usage;

CREATE TABLE IF NOT EXISTS dbos_usage.sample (
    pool            int4        NOT NULL,
    kind            text        NOT NULL,
    step_s          int4        NOT NULL,
    id              int8        NOT NULL,
    name            text        NOT NULL,
    at              timestamptz NOT NULL,
    seconds         float8      NOT NULL CHECK (seconds > 0),
    last_round_s    float8      NOT NULL,
    measured_until  timestamptz NOT NULL,
    expires_at      timestamptz NOT NULL,
    cpu_s           float8,
    memory_byte_s   float8,
    stored_byte_s   float8,
    read_bytes      float8,
    written_bytes   float8,
    received_bytes  float8,
    sent_bytes      float8,
    waiting_s       float8,
    running_s       float8,
    dead_s          float8,
    jobs            float8,
    attempts        float8,
    failed_attempts float8,
    PRIMARY KEY (pool, kind, step_s, id, name, at)
);
CREATE INDEX IF NOT EXISTS sample_by_expiry ON dbos_usage.sample (pool, expires_at);

-- Tells a queue from an earlier one of the same name, which may have had another owner.
CREATE OR REPLACE FUNCTION dbos_usage.queue_id(in_created_at timestamptz)
RETURNS int8 LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT (date_part('epoch', in_created_at) * 1e6)::int8
$$;

-- These run with the reader's rights, so the services' own policies decide. As functions, they keep
-- the policy from depending on the services' tables.
CREATE OR REPLACE FUNCTION dbos_usage.sees_job(in_pool int4, in_id int8)
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM sched.step s WHERE s.pool = in_pool AND s.job_id = in_id AND s.step = 0);
END
$$;

CREATE OR REPLACE FUNCTION dbos_usage.seen_queues()
RETURNS TABLE (id int8, name text) LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY SELECT dbos_usage.queue_id(min(s.created_at)), s.queue FROM mq.shard s GROUP BY s.queue;
END
$$;

ALTER TABLE dbos_usage.sample ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS readers ON dbos_usage.sample;
CREATE POLICY readers ON dbos_usage.sample FOR SELECT USING (
    CASE WHEN kind IN ('job', 'task') THEN dbos_usage.sees_job(pool, id)
         WHEN kind = 'queue' THEN (id, name) IN (SELECT q.id, q.name FROM dbos_usage.seen_queues() q)
         ELSE true END);
GRANT USAGE ON SCHEMA dbos_usage TO PUBLIC;
GRANT SELECT ON dbos_usage.sample TO PUBLIC;

-- Adds the samples of the round that ended in_end_s after 1970, and removes expired rows faster than
-- it adds new ones. Several workers may report a queue or a pool's throughput, and the first counts.
CREATE OR REPLACE FUNCTION dbos_usage.record(in_pool int4, in_end_s int8, in_samples jsonb)
RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    r record;
BEGIN
    FOR r IN SELECT * FROM jsonb_to_recordset(in_samples) AS x (
        kind text, id int8, name text, seconds float8, cpu_s float8, memory_byte_s float8,
        stored_byte_s float8, read_bytes float8, written_bytes float8, received_bytes float8,
        sent_bytes float8, waiting_s float8, running_s float8, dead_s float8, jobs float8,
        attempts float8, failed_attempts float8)
    LOOP
        CONTINUE WHEN r.kind IN ('queue', 'throughput') AND EXISTS (
            SELECT 1 FROM dbos_usage.sample s WHERE s.pool = in_pool AND s.kind = r.kind AND s.step_s = 10
               AND s.id = r.id AND s.name = r.name AND s.at = to_timestamp(in_end_s - 10));
        INSERT INTO dbos_usage.sample AS s
        SELECT in_pool, r.kind, t.step_s, r.id, r.name, to_timestamp((in_end_s - 1) / t.step_s * t.step_s),
               r.seconds, r.seconds, to_timestamp(in_end_s), to_timestamp(in_end_s + t.step_s + t.retained_s),
               r.cpu_s, r.memory_byte_s, r.stored_byte_s, r.read_bytes, r.written_bytes, r.received_bytes,
               r.sent_bytes, r.waiting_s, r.running_s, r.dead_s, r.jobs, r.attempts, r.failed_attempts
        FROM (VALUES (10, 3600), (300, 86400), (3600, 604800)) t (step_s, retained_s)
        ON CONFLICT (pool, kind, step_s, id, name, at) DO UPDATE SET
            -- The samples of one round overlap, so only the longest counts.
            seconds = CASE WHEN EXCLUDED.measured_until > s.measured_until THEN s.seconds + r.seconds
                           ELSE s.seconds + greatest(r.seconds - s.last_round_s, 0) END,
            last_round_s = CASE WHEN EXCLUDED.measured_until > s.measured_until THEN r.seconds
                                ELSE greatest(r.seconds, s.last_round_s) END,
            measured_until = greatest(s.measured_until, EXCLUDED.measured_until),
            cpu_s = coalesce(s.cpu_s + r.cpu_s, s.cpu_s, r.cpu_s),
            memory_byte_s = coalesce(s.memory_byte_s + r.memory_byte_s, s.memory_byte_s, r.memory_byte_s),
            stored_byte_s = coalesce(s.stored_byte_s + r.stored_byte_s, s.stored_byte_s, r.stored_byte_s),
            read_bytes = coalesce(s.read_bytes + r.read_bytes, s.read_bytes, r.read_bytes),
            written_bytes = coalesce(s.written_bytes + r.written_bytes, s.written_bytes, r.written_bytes),
            received_bytes = coalesce(s.received_bytes + r.received_bytes, s.received_bytes, r.received_bytes),
            sent_bytes = coalesce(s.sent_bytes + r.sent_bytes, s.sent_bytes, r.sent_bytes),
            waiting_s = coalesce(s.waiting_s + r.waiting_s, s.waiting_s, r.waiting_s),
            running_s = coalesce(s.running_s + r.running_s, s.running_s, r.running_s),
            dead_s = coalesce(s.dead_s + r.dead_s, s.dead_s, r.dead_s),
            jobs = coalesce(s.jobs + r.jobs, s.jobs, r.jobs),
            attempts = coalesce(s.attempts + r.attempts, s.attempts, r.attempts),
            failed_attempts = coalesce(s.failed_attempts + r.failed_attempts, s.failed_attempts, r.failed_attempts);
    END LOOP;
    FOR r IN SELECT s.kind, s.step_s, s.id, s.name, s.at FROM dbos_usage.sample s
             WHERE s.pool = in_pool AND s.expires_at < now() ORDER BY s.expires_at LIMIT 200
    LOOP
        DELETE FROM dbos_usage.sample s WHERE s.pool = in_pool AND s.kind = r.kind
           AND s.step_s = r.step_s AND s.id = r.id AND s.name = r.name AND s.at = r.at;
    END LOOP;
END
$$;
REVOKE EXECUTE ON FUNCTION dbos_usage.record FROM PUBLIC;

DO $$
BEGIN
    IF to_regrole('dbos_worker') IS NOT NULL THEN
        EXECUTE 'GRANT EXECUTE ON FUNCTION dbos_usage.record TO dbos_worker';
    END IF;
END
$$;
