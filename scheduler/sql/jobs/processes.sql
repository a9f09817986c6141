-- The processes and descriptors of running tasks, which the views of the schema os show.
--
-- A worker sends only the rows that have changed, and deletes those of its ended attempts. Other
-- workers delete the rows of one that has left the pool. No procedure here takes the pool's lock.

CREATE OR REPLACE FUNCTION sched.set_hostname(in_pool int4, in_worker_id int4, in_hostname text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE sched.worker w SET hostname = in_hostname WHERE w.pool = in_pool AND w.worker_id = in_worker_id;
END
$$;

-- in_changes is a list of rows. One with an fd is a descriptor. One with is_gone has only its key.
CREATE OR REPLACE FUNCTION sched.store_processes(in_pool int4, in_worker_id int4, in_changes jsonb)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    FOR c IN SELECT * FROM jsonb_to_recordset(in_changes) AS x (
        job_id int8, task_index int8, attempt int4, pid int4, fd int4, is_gone bool, omitted int4,
        parent_pid int4, name text, command text, state text, threads int4, cpu_s float8, cpu_percent float8,
        memory_bytes int8, started_s float8, local_path text, mode text, inode int8, user_name text, path text,
        in_branch bool, locks jsonb, protocol text, address text, port int4)
    LOOP
        IF c.fd IS NULL THEN
            DELETE FROM sched.process p WHERE p.pool = in_pool AND p.worker_id = in_worker_id AND p.job_id = c.job_id
                AND p.task_index = c.task_index AND p.attempt = c.attempt AND p.pid = c.pid;
        ELSE
            DELETE FROM sched.descriptor d WHERE d.pool = in_pool AND d.worker_id = in_worker_id AND d.job_id = c.job_id
                AND d.task_index = c.task_index AND d.attempt = c.attempt AND d.pid = c.pid AND d.fd = c.fd;
        END IF;
        CONTINUE WHEN c.is_gone;
        IF c.fd IS NULL THEN
            INSERT INTO sched.process (pool, worker_id, job_id, task_index, attempt, pid, parent_pid, name, command,
                                       state, threads, cpu_s, cpu_percent, memory_bytes, started_at, omitted)
            VALUES (in_pool, in_worker_id, c.job_id, c.task_index, c.attempt, c.pid, c.parent_pid, c.name, c.command,
                    c.state, c.threads, c.cpu_s, c.cpu_percent, c.memory_bytes, to_timestamp(c.started_s), c.omitted);
        ELSE
            INSERT INTO sched.descriptor (pool, worker_id, job_id, task_index, attempt, pid, fd, changed_at, local_path,
                                          mode, inode, user_name, path, in_branch, locks, protocol, address, port, omitted)
            VALUES (in_pool, in_worker_id, c.job_id, c.task_index, c.attempt, c.pid, c.fd, now(), c.local_path, c.mode,
                    c.inode, c.user_name, c.path, c.in_branch, c.locks, c.protocol, c.address, c.port, c.omitted);
        END IF;
    END LOOP;
END
$$;

-- Deletes some rows of a worker that has left the pool. True: call it again.
CREATE OR REPLACE FUNCTION sched.sweep_processes(in_pool int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    gone int4 := 0;
    old  record;
BEGIN
    LOOP
        gone := least(
            (SELECT p.worker_id FROM sched.process p WHERE p.pool = in_pool AND p.worker_id > gone
             ORDER BY p.worker_id LIMIT 1),
            (SELECT d.worker_id FROM sched.descriptor d WHERE d.pool = in_pool AND d.worker_id > gone
             ORDER BY d.worker_id LIMIT 1));
        IF gone IS NULL THEN
            RETURN false;
        END IF;
        EXIT WHEN NOT EXISTS (SELECT 1 FROM sched.worker w WHERE w.pool = in_pool AND w.worker_id = gone
                              AND w.state IN ('ready', 'draining'));
    END LOOP;
    FOR old IN SELECT p.job_id, p.task_index, p.attempt, p.pid FROM sched.process p
               WHERE p.pool = in_pool AND p.worker_id = gone LIMIT 128
    LOOP
        DELETE FROM sched.process p WHERE p.pool = in_pool AND p.worker_id = gone AND p.job_id = old.job_id
            AND p.task_index = old.task_index AND p.attempt = old.attempt AND p.pid = old.pid;
    END LOOP;
    FOR old IN SELECT d.job_id, d.task_index, d.attempt, d.pid, d.fd FROM sched.descriptor d
               WHERE d.pool = in_pool AND d.worker_id = gone LIMIT 128
    LOOP
        DELETE FROM sched.descriptor d WHERE d.pool = in_pool AND d.worker_id = gone AND d.job_id = old.job_id
            AND d.task_index = old.task_index AND d.attempt = old.attempt AND d.pid = old.pid AND d.fd = old.fd;
    END LOOP;
    RETURN true;
END
$$;
