-- Connections, queues and their consumers. PostgreSQL lacks the relations of the schema dbos, so the
-- functions that read them return no row there.

-- A part of a label such as POOL/JOB, which any client may set to any text. NULL unless it is a number.
CREATE OR REPLACE FUNCTION dbos_os.number(in_text text, in_separator text, in_position int4)
RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN split_part(in_text, in_separator, in_position) ~ '^[0-9]{1,18}$'
                THEN split_part(in_text, in_separator, in_position)::int8 END
$$;

CREATE OR REPLACE FUNCTION dbos_os.small_number(in_text text, in_separator text, in_position int4)
RETURNS int4 LANGUAGE sql IMMUTABLE AS $$
    SELECT nullif(least(coalesce(dbos_os.number(in_text, in_separator, in_position), 2147483647), 2147483647),
                  2147483647)::int4
$$;

CREATE OR REPLACE FUNCTION dbos_os.require_present(in_view text) RETURNS void LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF current_setting('dbos.past_stamp', true) <> '' THEN
        RAISE EXCEPTION '% have no past', in_view USING ERRCODE = '0A000', HINT = 'read them at the present time';
    END IF;
END
$$;

-- For what each connection acts.
CREATE OR REPLACE FUNCTION dbos_os.labels()
RETURNS TABLE (connection_id int4, pool int4, job_id int8, task_index int8, mount text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM dbos_os.require_present('connections, locks and waits');
    IF current_setting('dbos.past_stamp', true) IS NOT NULL THEN
        RETURN QUERY SELECT c.pid, dbos_os.small_number(c.job, '/', 1), dbos_os.number(c.job, '/', 2),
                            dbos_os.number(c.task_index, '/', 1), c.mount
        FROM dbos.connections c WHERE c.job IS NOT NULL OR c.mount IS NOT NULL;
    END IF;
END
$$;

-- The connections that wait for a change. A line that is named after a shard is that queue's.
CREATE OR REPLACE FUNCTION dbos_os.waiters()
RETURNS TABLE (connection_id int4, line text, queue text, since timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF current_setting('dbos.past_stamp', true) = '' THEN
        RETURN QUERY
        SELECT w.pid, w.line, (SELECT s.queue FROM mq.shard s
                               WHERE s.home = mq.home(rtrim(w.line, '/')) AND s.shard = rtrim(w.line, '/')
                                 AND w.line_database = current_database()), w.since
        FROM dbos.waiters w;
    END IF;
END
$$;

-- A leased message is due after its lease, so mq.shards finds them in the same way.
CREATE OR REPLACE FUNCTION dbos_os.leases()
RETURNS TABLE (queue text, connection_id int4, pool int4, job_id int8, task_index int8, message_ids int8[],
               leased_until timestamptz) LANGUAGE plpgsql STABLE AS $$
DECLARE
    at_time timestamptz := dbos_os.moment();
BEGIN
    RETURN QUERY
    SELECT x.queue, dbos_os.small_number(x.holder, '-', 1), dbos_os.small_number(x.holder, '-', 2),
           dbos_os.number(x.holder, '-', 3), dbos_os.number(x.holder, '-', 4), x.ids, x.until
    FROM (
        SELECT s.queue, substr(l.token, 14) AS holder, array_agg(l.id ORDER BY l.id) AS ids, min(l.leased_until) AS until
        FROM mq.shard s, LATERAL (
            SELECT m.id, m.token, m.leased_until FROM mq.message m
            WHERE m.home = s.home AND m.shard = s.shard AND m.due_at > at_time AND m.due_at IS DISTINCT FROM m.range_due_at
            UNION ALL
            SELECT m.id, m.token, m.leased_until FROM mq.message_range r, mq.message m
            WHERE r.home = s.home AND r.shard = s.shard AND r.due_at > at_time AND r.count IS NULL
              AND m.home = s.home AND m.shard = s.shard AND m.id BETWEEN r.first_id AND r.last_id
              AND (m.due_at = r.due_at AND m.range_due_at = r.due_at) IS TRUE
            UNION ALL
            SELECT i, r.token, r.leased_until FROM mq.message_range r,
                generate_series(r.first_id, r.last_id, greatest((r.last_id - r.first_id) / greatest(r.count - 1, 1), 1)) i
            WHERE r.home = s.home AND r.shard = s.shard AND r.due_at > at_time AND r.count IS NOT NULL) l
        WHERE l.leased_until > at_time GROUP BY s.queue, substr(l.token, 14)) x;
END
$$;

CREATE OR REPLACE FUNCTION dbos_os.connections()
RETURNS TABLE (connection_id int4, database_name text, role_name text, application_name text, client_address text,
               pool int4, job_id int8, task_index int8, worker_id int4, mount text, queue text, state text, query text,
               connected_at timestamptz, query_started_at timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM dbos_os.require_present('connections, locks and waits');
    RETURN QUERY
    SELECT a.pid, a.datname::text, a.usename::text, a.application_name, a.client_addr::text, coalesce(l.pool, w.pool),
           l.job_id, l.task_index, coalesce(r.worker_id, w.worker_id), m.description, q.queue, a.state, a.query,
           a.backend_start, a.query_start
    FROM pg_catalog.pg_stat_activity a
    LEFT JOIN dbos_os.labels() l ON l.connection_id = a.pid
    LEFT JOIN sched.running r ON r.pool = l.pool AND r.job_id = l.job_id AND r.task_index = l.task_index
    LEFT JOIN (SELECT left('dbos worker ' || x.pool || '/' || x.name, 63) AS label, x.pool, max(x.worker_id) AS worker_id
               FROM sched.worker x GROUP BY 1, 2) w ON w.label = left(a.application_name, 63)
    LEFT JOIN (SELECT x.mount_id::text AS id, x.description FROM fs.mount x) m ON m.id = l.mount
    LEFT JOIN (SELECT x.connection_id, min(x.queue) AS queue
               FROM (SELECT c.connection_id, c.queue FROM dbos_os.waiters() c
                     UNION ALL SELECT c.connection_id, c.queue FROM dbos_os.leases() c) x
               GROUP BY x.connection_id) q ON q.connection_id = a.pid
    WHERE a.backend_type = 'client backend';
END
$$;

CREATE OR REPLACE VIEW os.connections AS SELECT * FROM dbos_os.connections();

-- These views of mq apply the access rules themselves.
CREATE OR REPLACE VIEW os.queues AS
SELECT q.queue, q.depth, q.ready, q.leased, q.delayed, q.blocked, q.dead, q.bytes, q.oldest_age_s, q.sent, q.acked,
       q.redeliveries, q.created_at
FROM mq.queues q;

CREATE OR REPLACE FUNCTION dbos_os.consumers()
RETURNS TABLE (queue text, connection_id int4, pool int4, job_id int8, task_index int8, leased int4, message_ids int8[],
               leased_until timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT l.queue, l.connection_id, l.pool, l.job_id, l.task_index, cardinality(l.message_ids), l.message_ids,
           l.leased_until
    FROM dbos_os.leases() l;
    IF current_setting('dbos.past_stamp', true) = '' THEN
        RETURN QUERY
        SELECT DISTINCT w.queue, w.connection_id, l.pool, l.job_id, l.task_index, 0, '{}'::int8[], NULL::timestamptz
        FROM dbos_os.waiters() w LEFT JOIN dbos_os.labels() l ON l.connection_id = w.connection_id
        WHERE w.queue IS NOT NULL;
    END IF;
END
$$;

CREATE OR REPLACE VIEW os.consumers AS SELECT * FROM dbos_os.consumers();
