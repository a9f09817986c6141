-- Adds ended one-task jobs and files with these numbers: from :first to :last, in whole thousands.
-- All jobs are in one pool and all files belong to one user, so each table is in one partition.

INSERT INTO sched.job (pool, job_id, name, user_name, kind, state, priority, tasks, succeeded,
                       submitted_at, started_at, finished_at)
SELECT 0, n, 'job-' || n, 'user-' || n % 20, 'single', 'succeeded', 0, 1, 1, now(), now(), now()
FROM generate_series(:first, :last) n;
INSERT INTO sched.task (pool, job_id, task_index, first_index, state, attempts)
SELECT 0, n, 0, 0, 'succeeded', 1 FROM generate_series(:first, :last) n;
INSERT INTO sched.attempt (pool, job_id, task_index, attempt, user_name, worker_id, cpus,
                           started_at, finished_at, cause, exit_code, cpu_s)
SELECT 0, n, 0, 1, 'user-' || n % 20, 1 + n % 3, 1, now() + (n - :last - 6) * interval '1 ms',
       now() + (n - :last) * interval '1 ms', 'exit', 0, 0.005
FROM generate_series(:first, :last) n;
UPDATE sched.pool SET last_job_id = :last WHERE pool = 0;

INSERT INTO directory (home, user_name, parent, name, kind, file_id)
SELECT home, user_name, '/', 'd' || n / 1000, 0, 2000000 + n
FROM fs_user, generate_series(:first, :last, 1000) n WHERE user_name = 'dbos';
INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, cut_size)
SELECT home, user_name, '/d' || (n - 1) / 1000, 'f' || n, 1, n, 1 + n % 5000, 65536
FROM fs_user, generate_series(:first, :last) n WHERE user_name = 'dbos';
