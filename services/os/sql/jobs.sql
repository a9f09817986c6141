-- Machines, workers, jobs and tasks.
--
-- A view reads its tables with its owner's rights, and a function with its caller's. So the views of os
-- name only tables that the access rules open to every role, and read the others through functions.

-- The time that the statement reads. Under AS OF SYSTEM TIME, now() is the present.
CREATE OR REPLACE FUNCTION dbos_os.moment() RETURNS timestamptz LANGUAGE sql STABLE AS $$
    SELECT coalesce(to_timestamp(nullif(current_setting('dbos.past_stamp', true), '')::float8 / 1e6), now())
$$;

-- The heartbeats of a quiet worker have no past.
CREATE OR REPLACE FUNCTION dbos_os.worker_state(
    in_pool int4, in_worker_id int4, in_state text, in_lease_until timestamptz, in_quiet_lease_s float8)
RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF in_state NOT IN ('ready', 'draining') THEN
        RETURN in_state;
    ELSIF coalesce(current_setting('dbos.past_stamp', true), '') = '' THEN
        in_lease_until := sched.lease_end(in_pool, in_worker_id, in_lease_until, in_quiet_lease_s);
    END IF;
    RETURN CASE WHEN in_lease_until < dbos_os.moment() THEN 'lost' ELSE in_state END;
END
$$;

-- Every role may see the use of a worker, as in dbos_usage.sample.
CREATE OR REPLACE FUNCTION dbos_os.worker_use(in_pool int4, in_worker_id int4)
RETURNS TABLE (cpu_percent float8, memory_bytes int8) LANGUAGE plpgsql STABLE
SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN QUERY SELECT round(coalesce(sum(p.cpu_percent), 0)::numeric, 1)::float8, coalesce(sum(p.memory_bytes), 0)::int8
    FROM sched.process p WHERE p.pool = in_pool AND p.worker_id = in_worker_id;
END
$$;

CREATE OR REPLACE FUNCTION dbos_os.step(in_pool int4, in_job_id int8, in_step int4)
RETURNS TABLE (name text, command text, cpus int4, memory int8) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT s.name, array_to_string(s.command, ' '), s.cpus, s.memory FROM sched.step s
    WHERE s.pool = in_pool AND s.job_id = in_job_id AND s.step = in_step;
END
$$;

CREATE OR REPLACE FUNCTION dbos_os.ended_attempt(in_pool int4, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS TABLE (worker_id int4, started_at timestamptz, finished_at timestamptz, cause text, exit_code int4)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF in_attempt > 0 THEN
        RETURN QUERY SELECT a.worker_id, a.started_at, a.finished_at, a.cause, a.exit_code FROM sched.attempt a
        WHERE a.pool = in_pool AND a.job_id = in_job_id AND a.task_index = in_task_index AND a.attempt = in_attempt;
    END IF;
END
$$;

-- Why tasks of a job wait. There is no row for a caller that may not read the job.
CREATE OR REPLACE FUNCTION dbos_os.reasons(in_pool int4, in_job_id int8)
RETURNS TABLE (task_index int8, tasks int8, reason text, explanation text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT r.task_index, r.tasks, r.reason, r.explanation FROM sched.reasons(in_pool, in_job_id, false) r;
END
$$;

-- The attempts whose worker lives.
CREATE OR REPLACE VIEW dbos_os.attempts AS
SELECT r.pool, r.job_id, r.task_index, r.attempt, r.worker_id, coalesce(w.hostname, w.host) AS machine
FROM sched.pool p JOIN sched.running r ON r.pool = p.pool
JOIN sched.worker w ON w.pool = r.pool AND w.worker_id = r.worker_id
WHERE r.serial > 0 AND w.lease_until >= (SELECT dbos_os.moment());

-- The sums over the processes of a job, or of one of its tasks. NULL if the caller sees none.
CREATE OR REPLACE FUNCTION dbos_os.job_use(in_pool int4, in_job_id int8, in_first int8, in_last int8)
RETURNS TABLE (processes int8, cpu_percent float8, memory_bytes int8) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT sum(coalesce(p.omitted, 1))::int8, round(sum(p.cpu_percent)::numeric, 1)::float8, sum(p.memory_bytes)::int8
    FROM sched.running r JOIN sched.worker w ON w.pool = in_pool AND w.worker_id = r.worker_id
    JOIN sched.process p ON p.pool = in_pool AND p.worker_id = r.worker_id AND p.job_id = in_job_id
        AND p.task_index = r.task_index AND p.attempt = r.attempt
    WHERE r.pool = in_pool AND r.job_id = in_job_id AND r.task_index BETWEEN in_first AND in_last
      AND w.lease_until >= dbos_os.moment();
END
$$;

CREATE OR REPLACE VIEW dbos_os.workers AS
SELECT w.pool, w.worker_id, w.name, coalesce(w.hostname, w.host) AS machine, w.host AS address,
       dbos_os.worker_state(w.pool, w.worker_id, w.state, w.lease_until, w.quiet_lease_s) AS state,
       w.tasks, w.cpus, w.cpus - w.free_cpus AS reserved_cpus, w.memory, w.memory - w.free_memory AS reserved_memory,
       u.cpu_percent, u.memory_bytes, w.resources - 'quarantine' AS resources, w.labels,
       coalesce(w.budget_id, w.worker_id) AS budget_id
FROM sched.worker w CROSS JOIN LATERAL dbos_os.worker_use(w.pool, w.worker_id) u;

CREATE OR REPLACE VIEW os.workers AS
SELECT w.pool, w.worker_id, w.name, w.machine, w.address, w.state, w.tasks, w.cpus, w.reserved_cpus, w.memory,
       w.reserved_memory, CASE WHEN w.state IN ('ready', 'draining') THEN w.cpu_percent END AS cpu_percent,
       CASE WHEN w.state IN ('ready', 'draining') THEN w.memory_bytes END AS memory_bytes, w.resources, w.labels
FROM dbos_os.workers w;

-- Workers that share a budget each offer all of it.
CREATE OR REPLACE VIEW os.machines AS
SELECT m.machine, CASE WHEN b.machine IS NULL THEN 'down' ELSE 'up' END AS state, coalesce(b.workers, 0) AS workers,
       b.tasks, b.cpus, b.reserved_cpus, b.memory, b.reserved_memory, b.cpu_percent, b.memory_bytes
FROM (SELECT DISTINCT coalesce(w.hostname, w.host) AS machine FROM sched.worker w
      WHERE w.hostname IS NOT NULL OR w.state IN ('ready', 'draining')) m
LEFT JOIN (
    SELECT x.machine, sum(x.workers)::int8 AS workers, sum(x.tasks)::int8 AS tasks, sum(x.cpus)::int8 AS cpus,
           sum(x.reserved_cpus)::int8 AS reserved_cpus, sum(x.memory)::int8 AS memory,
           sum(x.reserved_memory)::int8 AS reserved_memory, round(sum(x.cpu_percent)::numeric, 1)::float8 AS cpu_percent,
           sum(x.memory_bytes)::int8 AS memory_bytes
    FROM (SELECT w.machine, count(*) AS workers, sum(w.tasks) AS tasks, max(w.cpus) AS cpus,
                 sum(w.reserved_cpus) AS reserved_cpus, max(w.memory) AS memory,
                 sum(w.reserved_memory) AS reserved_memory, sum(w.cpu_percent) AS cpu_percent,
                 sum(w.memory_bytes) AS memory_bytes
          FROM dbos_os.workers w WHERE w.state IN ('ready', 'draining') GROUP BY w.machine, w.pool, w.budget_id) x
    GROUP BY x.machine) b ON b.machine = m.machine;

-- The condition on the pool lets a query name a job by its id alone.
CREATE OR REPLACE VIEW os.jobs AS
SELECT j.pool, j.job_id, j.name, j.user_name, j.kind, j.state,
       CASE WHEN j.state = 'pending' THEN (SELECT r.explanation FROM dbos_os.reasons(j.pool, j.job_id) r LIMIT 1) END AS reason,
       CASE WHEN j.kind <> 'graph' THEN (SELECT s.command FROM dbos_os.step(j.pool, j.job_id, 0) s) END AS command,
       CASE WHEN j.kind <> 'graph' THEN (SELECT s.cpus FROM dbos_os.step(j.pool, j.job_id, 0) s) END AS cpus,
       CASE WHEN j.kind <> 'graph' THEN (SELECT s.memory FROM dbos_os.step(j.pool, j.job_id, 0) s) END AS memory,
       j.priority, j.tasks, j.running, j.succeeded, j.failed,
       CASE WHEN j.running > 0 THEN (
           SELECT u.cpu_percent FROM dbos_os.job_use(j.pool, j.job_id, 0, 9223372036854775807) u) END AS cpu_percent,
       CASE WHEN j.running > 0 THEN (
           SELECT u.memory_bytes FROM dbos_os.job_use(j.pool, j.job_id, 0, 9223372036854775807) u) END AS memory_bytes,
       j.submitted_at, j.started_at, j.finished_at
FROM sched.job j WHERE j.pool IN (SELECT p.pool FROM sched.pool p) AND NOT j.expired;

-- Only a row of sched.task that has started stands for one task.
CREATE OR REPLACE VIEW os.tasks AS
SELECT t.pool, t.job_id, i AS task_index, s.name, replace(t.state, 'waiting', 'pending') AS state,
       nullif(t.attempts, 0) AS attempt, coalesce(r.worker_id, a.worker_id) AS worker_id,
       coalesce(w.hostname, w.host) AS machine, s.command, s.cpus, s.memory, u.processes, u.cpu_percent, u.memory_bytes,
       coalesce(r.started_at, a.started_at) AS started_at, a.finished_at, a.cause, a.exit_code
FROM sched.task t
LEFT JOIN sched.running r ON r.pool = t.pool AND r.job_id = t.job_id AND r.task_index = t.task_index
LEFT JOIN LATERAL dbos_os.step(t.pool, t.job_id, t.step) s ON true
LEFT JOIN LATERAL dbos_os.ended_attempt(t.pool, t.job_id, t.task_index, t.attempts) a ON true
LEFT JOIN LATERAL (SELECT * FROM dbos_os.job_use(t.pool, t.job_id, t.task_index, t.task_index)
                   WHERE r.worker_id IS NOT NULL) u ON true
LEFT JOIN sched.worker w ON w.pool = t.pool AND w.worker_id = coalesce(r.worker_id, a.worker_id)
CROSS JOIN LATERAL generate_series(t.first_index, t.task_index, t.stride) AS i
WHERE t.pool IN (SELECT p.pool FROM sched.pool p);
