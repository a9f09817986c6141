-- For DuckDB: :rows ended jobs of one task, and as many files, from the 30 days before :now.
-- The tables have the columns of the services' tables. As on a cluster with one pool and one large
-- user, the jobs share a partition key, and so do half of the files.
CREATE TABLE numbers AS
SELECT n, :now - to_microseconds((:rows - n + 1) * (2592000000000 // :rows) + 7200000000) AS since
FROM generate_series(1, :rows) series(n);

CREATE TABLE job AS
SELECT 0::int4 AS pool, n AS job_id, 'job-' || n * 31 % 200 AS name, 'user-' || n % 20 AS user_name,
       'single' AS kind, CASE WHEN n % 23 = 0 THEN 'failed' ELSE 'succeeded' END AS state,
       0::int4 AS priority, NULL::int4 AS throttle, NULL::int4 AS shard,
       NULL::timestamptz AS not_before, NULL::text AS cron, NULL::timestamptz AS due_at,
       1::int8 AS tasks, 0::int8 AS running, (n % 23 <> 0)::int8 AS succeeded,
       (n % 23 = 0)::int8 AS failed, 0::int8 AS cancelled, 0::int8 AS aborted,
       since AS submitted_at, since + to_milliseconds(n * 7919 % 9973) AS started_at,
       NULL::timestamptz AS cancelled_at,
       since + to_seconds(10 + n * 104729 % 7189) AS finished_at, false AS expired
FROM numbers ORDER BY n;

CREATE TABLE attempt AS
SELECT pool, job_id, 0::int8 AS task_index, 1::int4 AS attempt, user_name,
       (1 + job_id % 50)::int4 AS worker_id, 1::int4 AS cpus, started_at, finished_at,
       CASE WHEN job_id % 69 = 0 THEN 'signal' ELSE 'exit' END AS cause,
       CASE WHEN job_id % 69 <> 0 THEN failed * (1 + job_id % 3) END::int4 AS exit_code,
       CASE WHEN job_id % 69 = 0 THEN 9 END::int4 AS signal,
       (job_id * 104729 % 7189)::float8 AS cpu_s, job_id * 7919 % 1000003 * 4096 AS peak_memory,
       NULL::text AS limits, NULL::text AS detail
FROM job ORDER BY job_id;

CREATE TABLE directory AS
SELECT CASE WHEN n % 2 = 0 THEN 0 ELSE n % 20 END AS home, 'user-' || home AS user_name,
       '/d' || n // 1000 AS parent,
       'f' || n || ['.rs', '.py', '.csv', '.log', '.tar.gz', '.json', ''][1 + n % 7] AS name,
       1::int4 AS kind, n AS file_id, 1 + n * 104729 % 100003 * (1 + n % 19) AS size,
       65536::int4 AS block_size, 1::int8 AS version, since AS created_at,
       since + INTERVAL 2 HOUR AS modified_at, 65536::int4 AS cut_size, 33188::int4 AS mode,
       1000::int8 AS uid, 1000::int8 AS gid, NULL::int8 AS device, 1::int4 AS links,
       NULL::bool AS is_alias, size // 65536 + 1 AS blocks, NULL::int4 AS xattrs,
       NULL::timestamptz AS accessed_at, NULL::int4 AS accessed_ns, NULL::int4 AS modified_ns,
       NULL::timestamptz AS changed_at, 1::int8 AS revision
FROM numbers ORDER BY n;
