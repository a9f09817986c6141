-- Processes, open files and ports. jobs.sql explains why the views call functions.

CREATE OR REPLACE FUNCTION dbos_os.processes(
    in_pool int4, in_worker_id int4, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS TABLE (pid int4, parent_pid int4, name text, command text, state text, threads int4, cpu_s float8,
               cpu_percent float8, memory_bytes int8, started_at timestamptz, omitted int4)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT nullif(p.pid, 0), p.parent_pid, p.name, coalesce(p.command, '(' || p.omitted || ' more processes)'),
           p.state, p.threads, p.cpu_s, p.cpu_percent, p.memory_bytes, p.started_at, p.omitted
    FROM sched.process p WHERE p.pool = in_pool AND p.worker_id = in_worker_id AND p.job_id = in_job_id
        AND p.task_index = in_task_index AND p.attempt = in_attempt;
END
$$;

CREATE OR REPLACE FUNCTION dbos_os.descriptors(
    in_pool int4, in_worker_id int4, in_job_id int8, in_task_index int8, in_attempt int4)
RETURNS TABLE (pid int4, fd int4, mode text, local_path text, user_name text, path text, inode int8, in_branch bool,
               protocol text, address text, port int4, omitted int4)
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT nullif(d.pid, 0), CASE WHEN d.pid > 0 THEN d.fd END, d.mode,
           coalesce(d.local_path, '(' || d.omitted || ' more files)'), d.user_name, d.path, d.inode, d.in_branch,
           d.protocol, d.address, d.port, d.omitted
    FROM sched.descriptor d WHERE d.pool = in_pool AND d.worker_id = in_worker_id AND d.job_id = in_job_id
        AND d.task_index = in_task_index AND d.attempt = in_attempt;
END
$$;

CREATE OR REPLACE VIEW os.processes AS
SELECT a.pool, a.job_id, a.task_index, a.worker_id, a.machine, p.pid, p.parent_pid, p.name, p.command, p.state,
       p.threads, p.cpu_s, p.cpu_percent, p.memory_bytes, p.started_at, p.omitted
FROM dbos_os.attempts a CROSS JOIN LATERAL dbos_os.processes(a.pool, a.worker_id, a.job_id, a.task_index, a.attempt) p;

CREATE OR REPLACE VIEW os.open_files AS
SELECT a.pool, a.job_id, a.task_index, a.worker_id, a.machine, d.pid, d.fd, d.mode, d.local_path, d.user_name, d.path,
       d.inode, d.in_branch, d.omitted
FROM dbos_os.attempts a CROSS JOIN LATERAL dbos_os.descriptors(a.pool, a.worker_id, a.job_id, a.task_index, a.attempt) d
WHERE d.port IS NULL;

CREATE OR REPLACE VIEW os.ports AS
SELECT a.pool, a.job_id, a.task_index, a.worker_id, a.machine, d.pid, d.fd, d.protocol, d.address, d.port
FROM dbos_os.attempts a CROSS JOIN LATERAL dbos_os.descriptors(a.pool, a.worker_id, a.job_id, a.task_index, a.attempt) d
WHERE d.port IS NOT NULL;

-- The view fs.files applies the access rules itself.
CREATE OR REPLACE VIEW os.files AS
SELECT user_name, path, type, size, used_bytes, owner, group_id, mode, links, created_at, accessed_at, modified_at,
       changed_at, inode, home, parent, name
FROM fs.files;
