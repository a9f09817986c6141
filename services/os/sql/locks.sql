-- Locks and waits. Three parties know them: the database, the mounts, and Linux on each worker's machine.

-- The database's held and awaited locks. A writer's shared lock on its table blocks no other writer, and
-- the exclusive lock of a table covers its rows.
CREATE OR REPLACE FUNCTION dbos_os.database_locks()
RETURNS TABLE (kind text, object text, is_exclusive bool, connection_id int4, is_granted bool, since timestamptz)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM dbos_os.require_present('connections, locks and waits');
    RETURN QUERY
    SELECT x.kind, x.object, bool_or(x.mode LIKE '%Exclusive%'), x.pid, x.granted, min(x.waitstart)
    FROM (
        SELECT CASE WHEN l.locktype = 'advisory' THEN 'advisory'
                    WHEN l.locktype <> 'relation' OR l.mode LIKE 'Row%' THEN 'row' ELSE 'table' END AS kind,
               CASE WHEN d.datname <> current_database() THEN d.datname || ': ' ELSE '' END
               || CASE WHEN l.locktype <> 'advisory' THEN l.relation::regclass::text
                       WHEN l.objsubid = 1 THEN ((l.classid::int8 << 32) | l.objid::int8)::text
                       ELSE l.classid::int4 || ', ' || l.objid::int4 END AS object,
               l.mode, l.pid, l.granted, l.waitstart,
               bool_or(l.mode LIKE 'Row%') OVER (PARTITION BY l.pid, l.relation) AS has_rows,
               bool_or(l.mode = 'AccessExclusiveLock' AND l.granted) OVER (PARTITION BY l.pid, l.relation) AS has_table
        FROM pg_catalog.pg_locks l LEFT JOIN pg_catalog.pg_database d ON d.oid = l.database
        WHERE l.pid > 0 AND l.mode <> 'AccessShareLock' AND (l.locktype IN ('relation', 'advisory') OR NOT l.granted)) x
    WHERE NOT (x.kind = 'table' AND x.mode = 'ShareLock' AND x.granted AND x.has_rows)
      AND NOT (x.kind = 'row' AND x.granted AND x.has_table)
    GROUP BY x.kind, x.object, x.pid, x.granted;
END
$$;

CREATE OR REPLACE FUNCTION dbos_os.blockers() RETURNS TABLE (connection_id int4, holder_id int4)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF current_setting('dbos.past_stamp', true) IS NOT NULL THEN
        RETURN QUERY SELECT DISTINCT b.pid, nullif(b.blocking_pid, 0) FROM dbos.blockers b;
    ELSE
        RETURN QUERY SELECT DISTINCT l.pid, unnest(pg_blocking_pids(l.pid)) FROM pg_catalog.pg_locks l WHERE NOT l.granted;
    END IF;
END
$$;

-- The task of a job that runs below a runner. Every role may see a job's tasks, but not their processes.
CREATE OR REPLACE FUNCTION dbos_os.task_below(in_pool int4, in_job_id int8, in_machine text, in_runner_pid int4)
RETURNS int8 LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN coalesce(
        (SELECT min(r.task_index) FROM (SELECT x.task_index FROM sched.running x
                                        WHERE x.pool = in_pool AND x.job_id = in_job_id LIMIT 2) r HAVING count(*) = 1),
        (SELECT p.task_index FROM os.processes p WHERE p.pool = in_pool AND p.job_id = in_job_id
             AND p.machine = in_machine AND in_runner_pid IN (p.pid, p.parent_pid) LIMIT 1));
END
$$;

-- The elements of fs.mount.lockers. Each role can write that column for its own tree.
CREATE OR REPLACE FUNCTION dbos_os.lockers(in_lockers jsonb)
RETURNS TABLE (inode int8, is_flock bool, owner int8, pid int4, machine text, runner_pid int4, job text,
               since timestamptz, first_byte int8, last_byte int8, is_exclusive bool) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT x.inode, x.is_flock, x.owner, x.pid, x.machine, x.runner_pid, x.job, to_timestamp(x.since_s), x.first_byte,
           x.last_byte, x.is_exclusive
    FROM jsonb_to_recordset(in_lockers) AS x (inode int8, is_flock bool, owner int8, pid int4, machine text,
        runner_pid int4, job text, since_s float8, first_byte int8, last_byte int8, is_exclusive bool);
EXCEPTION WHEN data_exception THEN
    RETURN;
END
$$;

-- The held and awaited locks of files. Two locks can conflict only if they have the same `file`.
-- A delegation stands for all locks of its mount on the file, so their ranges and modes are unknown.
CREATE OR REPLACE FUNCTION dbos_os.file_locks()
RETURNS TABLE (file text, owner text, object text, user_name text, path text, is_exclusive bool, first_byte int8,
               last_byte int8, pool int4, job_id int8, task_index int8, machine text, pid int4, is_granted bool,
               since timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    WITH locker AS (
        SELECT m.home, m.user_name, m.mount_id, x.*, dbos_os.small_number(x.job, '/', 1) AS pool,
               dbos_os.number(x.job, '/', 2) AS job_id
        FROM fs.mount m CROSS JOIN LATERAL dbos_os.lockers(m.lockers) x
        WHERE m.lockers IS NOT NULL AND m.last_seen > now() - interval '10 seconds'
    ), both_kinds AS (
        SELECT l.home, l.user_name, l.inode, l.is_flock, l.mount_id, coalesce(k.owner, l.owner) AS owner,
               CASE WHEN l.pid <> -1 THEN l.is_exclusive END AS is_exclusive,
               CASE WHEN l.pid <> -1 THEN l.first_byte END AS first_byte,
               CASE WHEN l.pid <> -1 THEN l.last_byte END AS last_byte, k.pool, k.job_id, k.machine, k.runner_pid,
               coalesce(k.pid, dbos_os.small_number(l.pid::text, ' ', 1)) AS pid, NULL::timestamptz AS since
        FROM fs.file_lock l LEFT JOIN locker k ON k.home = l.home AND k.user_name = l.user_name AND k.mount_id = l.mount_id
            AND k.inode = l.inode AND k.is_flock = l.is_flock AND k.since IS NULL AND (k.owner = l.owner OR l.pid = -1)
        WHERE l.pid <> -1 OR k.owner IS NOT NULL
        UNION ALL
        SELECT k.home, k.user_name, k.inode, k.is_flock, k.mount_id, k.owner, k.is_exclusive, k.first_byte, k.last_byte,
               k.pool, k.job_id, k.machine, k.runner_pid, k.pid, k.since
        FROM locker k WHERE k.since IS NOT NULL
    )
    SELECT concat_ws(' ', b.home, b.inode, b.is_flock), b.mount_id || ' ' || b.owner,
           coalesce(f.path, 'inode ' || b.inode), b.user_name, f.path, b.is_exclusive, b.first_byte, b.last_byte, b.pool,
           b.job_id, dbos_os.task_below(b.pool, b.job_id, b.machine, b.runner_pid), b.machine, b.pid, b.since IS NULL,
           b.since
    FROM both_kinds b LEFT JOIN LATERAL (
        SELECT x.path FROM fs.files x WHERE x.home = b.home AND x.user_name = b.user_name AND x.inode = b.inode LIMIT 1) f
        ON true;
    -- Processes that share a descriptor share its flock.
    RETURN QUERY
    SELECT concat_ws(' ', a.machine, x.file, x.is_flock), min(d.pid)::text || CASE WHEN x.is_flock THEN x.is_waiting::text ELSE '' END,
           min(d.local_path), NULL::text, NULL::text, x.is_exclusive, x.first_byte, x.last_byte, a.pool, a.job_id,
           a.task_index, a.machine, min(d.pid), NOT x.is_waiting, CASE WHEN x.is_waiting THEN min(d.changed_at) END
    FROM sched.descriptor d
    JOIN dbos_os.attempts a ON a.pool = d.pool AND a.job_id = d.job_id AND a.task_index = d.task_index AND a.attempt = d.attempt
    CROSS JOIN LATERAL jsonb_to_recordset(d.locks) AS x (file text, is_flock bool, is_exclusive bool, is_waiting bool,
                                                        first_byte int8, last_byte int8)
    WHERE d.locks IS NOT NULL
    GROUP BY a.pool, a.job_id, a.task_index, a.machine, x.file, x.is_flock, x.is_exclusive, x.is_waiting, x.first_byte,
             x.last_byte, CASE WHEN x.is_waiting OR NOT x.is_flock THEN d.pid END;
END
$$;

CREATE OR REPLACE VIEW os.locks AS
SELECT d.kind, d.object, d.is_exclusive, l.pool, l.job_id, l.task_index, d.connection_id, NULL::text AS machine,
       NULL::int4 AS pid, NULL::text AS user_name, NULL::text AS path, NULL::int8 AS first_byte, NULL::int8 AS last_byte
FROM dbos_os.database_locks() d LEFT JOIN dbos_os.labels() l ON l.connection_id = d.connection_id WHERE d.is_granted
UNION ALL
SELECT 'file', f.object, f.is_exclusive, f.pool, f.job_id, f.task_index, NULL, f.machine, f.pid, f.user_name, f.path,
       f.first_byte, f.last_byte
FROM dbos_os.file_locks() f WHERE f.is_granted;

-- The waits of running programs, with a row for each holder.
CREATE OR REPLACE FUNCTION dbos_os.program_waits()
RETURNS TABLE (kind text, object text, pool int4, job_id int8, task_index int8, connection_id int4, machine text, pid int4,
               since timestamptz, holder_pool int4, holder_job_id int8, holder_task_index int8, holder_connection_id int4,
               holder_pid int4) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    WITH label AS MATERIALIZED (SELECT * FROM dbos_os.labels())
    SELECT d.kind, d.object, l.pool, l.job_id, l.task_index, d.connection_id, NULL::text, NULL::int4, d.since,
           h.pool, h.job_id, h.task_index, b.holder_id, NULL::int4
    FROM dbos_os.database_locks() d LEFT JOIN label l ON l.connection_id = d.connection_id
    LEFT JOIN dbos_os.blockers() b ON b.connection_id = d.connection_id
    LEFT JOIN label h ON h.connection_id = b.holder_id
    WHERE NOT d.is_granted
    UNION ALL
    -- Workers and mounts always wait for changes.
    SELECT CASE WHEN w.queue IS NULL THEN 'change' ELSE 'message' END, coalesce(w.queue, w.line), l.pool, l.job_id,
           l.task_index, w.connection_id, NULL, NULL, w.since, NULL, NULL, NULL, NULL, NULL
    FROM dbos_os.waiters() w LEFT JOIN label l ON l.connection_id = w.connection_id
    WHERE w.line IS NOT NULL OR l.job_id IS NOT NULL AND l.mount IS NULL;
    RETURN QUERY
    WITH file_lock AS MATERIALIZED (SELECT * FROM dbos_os.file_locks())
    SELECT DISTINCT 'file'::text, w.object, w.pool, w.job_id, w.task_index, NULL::int4, w.machine, w.pid, w.since,
           h.pool, h.job_id, h.task_index, NULL::int4, h.pid
    FROM file_lock w LEFT JOIN file_lock h ON h.file = w.file AND h.is_granted AND h.owner <> w.owner
        AND (h.is_exclusive OR w.is_exclusive) AND h.first_byte <= w.last_byte AND h.last_byte >= w.first_byte
    WHERE NOT w.is_granted;
END
$$;

-- Only a graph that has a running or a queued task has tasks that wait for others.
CREATE OR REPLACE VIEW os.waits AS
SELECT * FROM dbos_os.program_waits()
UNION ALL
SELECT 'dependency', 'job ' || d.after_job_id, d.pool, d.job_id, NULL, NULL, NULL, NULL, j.submitted_at, d.pool,
       d.after_job_id, NULL, NULL, NULL
FROM sched.pool p JOIN sched.dependency d ON d.pool = p.pool JOIN sched.job j ON j.pool = d.pool AND j.job_id = d.job_id
WHERE j.finished_at IS NULL
UNION ALL
SELECT 'dependency', 'task ' || d.after_index || ' of job ' || d.after_job_id, d.pool, d.job_id, nullif(d.task_index, -1),
       NULL, NULL, NULL, j.submitted_at, d.pool, d.after_job_id, d.after_index, NULL, NULL
FROM sched.pool p JOIN sched.task_dependency d ON d.pool = p.pool
JOIN sched.job j ON j.pool = d.pool AND j.job_id = d.job_id WHERE j.finished_at IS NULL
UNION ALL
SELECT 'dependency', 'task ' || e.task_index || ' of job ' || g.job_id, g.pool, g.job_id, e.next_index, NULL, NULL, NULL,
       NULL, g.pool, g.job_id, e.task_index, NULL, NULL
FROM (SELECT r.pool, r.job_id FROM sched.pool p JOIN sched.running r ON r.pool = p.pool
      UNION SELECT q.pool, q.job_id FROM sched.pool p JOIN sched.queue q ON q.pool = p.pool) g
CROSS JOIN LATERAL (
    SELECT x.task_index, x.next_index FROM sched.edge x
    JOIN sched.task t ON t.pool = g.pool AND t.job_id = g.job_id AND t.task_index = x.next_index
    JOIN sched.task b ON b.pool = g.pool AND b.job_id = g.job_id AND b.task_index = x.task_index
    WHERE x.pool = g.pool AND x.job_id = g.job_id AND t.state = 'waiting' AND b.state <> 'succeeded') e
UNION ALL
SELECT CASE WHEN r.reason IN ('queue', 'no_worker') THEN 'resources' ELSE r.reason END, r.explanation, g.pool, g.job_id,
       r.task_index, NULL, NULL, NULL, CASE WHEN g.queued_at <= now() THEN g.queued_at END,
       CASE WHEN r.reason = 'queue' THEN h.pool END, CASE WHEN r.reason = 'queue' THEN h.job_id END, NULL, NULL, NULL
FROM (SELECT q.pool, q.job_id, min(q.queued_at) AS queued_at FROM sched.queue q GROUP BY q.pool, q.job_id) g
LEFT JOIN (SELECT DISTINCT ON (x.pool) x.pool, x.job_id FROM sched.running x GROUP BY x.pool, x.job_id
           ORDER BY x.pool, sum(x.cpus) DESC, x.job_id) h ON h.pool = g.pool
CROSS JOIN LATERAL dbos_os.reasons(g.pool, g.job_id) r WHERE r.reason <> 'dependency';

-- The sets of tasks that have waited for each other's locks for five seconds. A task may have several
-- processes, so its waits for itself do not count.
CREATE OR REPLACE FUNCTION dbos_os.deadlocks()
RETURNS TABLE (pool int4, job_id int8, description text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF (SELECT count(*) FROM (SELECT 1 FROM sched.running r WHERE r.started_at < now() - interval '5 seconds' LIMIT 2) x) < 2
    THEN
        RETURN;
    END IF;
    RETURN QUERY
    WITH RECURSIVE wait AS (
        SELECT w.*, concat_ws('/', w.pool, w.job_id, w.task_index) AS waiter,
               concat_ws('/', w.holder_pool, w.holder_job_id, w.holder_task_index) AS holder
        FROM dbos_os.program_waits() w
        WHERE w.job_id IS NOT NULL AND w.holder_job_id IS NOT NULL AND w.since < now() - interval '5 seconds'
    ), edge AS (
        SELECT * FROM wait w WHERE w.waiter <> w.holder AND w.holder IN (SELECT x.waiter FROM wait x)
            AND w.waiter IN (SELECT x.holder FROM wait x)
    ), reach (start, task) AS (
        SELECT e.waiter, e.holder FROM edge e
        UNION
        SELECT r.start, e.holder FROM reach r JOIN edge e ON e.waiter = r.task
    ), member AS (
        SELECT a.start AS task, min(a.task) AS cycle FROM reach a JOIN reach b ON b.start = a.task AND b.task = a.start
        GROUP BY a.start
    )
    SELECT (array_agg(e.pool ORDER BY e.job_id DESC))[1], max(e.job_id),
           left(string_agg(format('task %s of job %s waits for the %s lock on %s, which task %s of job %s holds', e.task_index,
                                  e.job_id, e.kind, e.object, e.holder_task_index, e.holder_job_id),
                           '; ' ORDER BY e.job_id, e.task_index), 2000)
    FROM edge e JOIN member m ON m.task = e.waiter JOIN member h ON h.task = e.holder AND h.cycle = m.cycle
    GROUP BY m.cycle;
END
$$;

-- Without the access rules, only an administrator can use the services.
DO $$
BEGIN
    IF to_regclass('sched.job_owner') IS NOT NULL THEN
        GRANT USAGE ON SCHEMA os, dbos_os TO PUBLIC;
        GRANT SELECT ON ALL TABLES IN SCHEMA os TO PUBLIC;
        GRANT SELECT ON dbos_os.attempts TO PUBLIC;
    END IF;
END
$$;
