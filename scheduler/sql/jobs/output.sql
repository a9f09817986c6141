-- The output of tasks. It is keyed by job, so these procedures do not lock the pool.

-- Stores consecutive chunks of one attempt, numbered from in_first_chunk. Repeating a call is
-- harmless. The job's oldest chunks are dropped while it has more than in_keep_bytes.
CREATE OR REPLACE FUNCTION sched.append_output(
    in_job_id int8, in_pool int4, in_task_index int8, in_attempt int4, in_first_chunk int8,
    in_streams text[], in_data bytea[], in_keep_bytes int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    size   record;
    oldest int8;
    freed  int8;
BEGIN
    INSERT INTO sched.output_size (job_id, pool) VALUES (in_job_id, in_pool) ON CONFLICT DO NOTHING;
    SELECT s.last_position, s.bytes, s.dropped_bytes,
           coalesce(s.is_indexed, s.last_position = 0) AS is_indexed
    INTO size FROM sched.output_size s
    WHERE s.job_id = in_job_id AND s.pool = in_pool FOR UPDATE;
    FOR i IN 1 .. cardinality(in_data) LOOP
        -- The bound keeps the index cheap for a job that writes much.
        size.is_indexed := size.is_indexed
            AND size.bytes + size.dropped_bytes + length(in_data[i]) <= 16384
            AND substr(in_data[i], length(in_data[i])) = '\x0a'::bytea;
        INSERT INTO sched.output (job_id, pool, position, task_index, attempt, chunk, stream, data,
                                  is_indexed)
        VALUES (in_job_id, in_pool, size.last_position + 1, in_task_index, in_attempt,
                in_first_chunk + i - 1, in_streams[i], in_data[i], size.is_indexed)
        ON CONFLICT DO NOTHING;
        CONTINUE WHEN NOT FOUND;
        size.last_position := size.last_position + 1;
        size.bytes := size.bytes + length(in_data[i]);
    END LOOP;
    -- The bound spreads the removal of many small chunks over several calls.
    FOR i IN 1 .. 1000 LOOP
        EXIT WHEN size.bytes <= in_keep_bytes;
        SELECT o.position INTO oldest FROM sched.output o
        WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.position > coalesce(oldest, 0)
        ORDER BY o.position LIMIT 1;
        EXIT WHEN NOT FOUND;
        DELETE FROM sched.output o
        WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.position = oldest
        RETURNING length(o.data) INTO freed;
        size.bytes := size.bytes - freed;
        size.dropped_bytes := size.dropped_bytes + freed;
    END LOOP;
    UPDATE sched.output_size s SET last_position = size.last_position, bytes = size.bytes,
                                   dropped_bytes = size.dropped_bytes, is_indexed = size.is_indexed
    WHERE s.job_id = in_job_id AND s.pool = in_pool;
END
$$;

-- Up to 64 chunks after in_position, of one task or of all. Waits up to in_wait_s seconds for the
-- first.
CREATE OR REPLACE FUNCTION sched.read_output(
    in_job_id int8, in_pool int4, in_position int8, in_wait_s float8,
    in_task_index int8 DEFAULT NULL)
RETURNS TABLE ("position" int8, task_index int8, attempt int4, stream text, data bytea)
LANGUAGE plpgsql AS $$
BEGIN
    LOOP
        RETURN QUERY
        SELECT o.position, o.task_index, o.attempt, o.stream, o.data FROM sched.output o
        WHERE o.job_id = in_job_id AND o.pool = in_pool AND o.position > in_position
          AND (in_task_index IS NULL OR o.task_index = in_task_index)
        ORDER BY o.position LIMIT 64;
        EXIT WHEN FOUND;
        EXIT WHEN wait_for_change(in_wait_s) IS NOT TRUE;
    END LOOP;
END
$$;
