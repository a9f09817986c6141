SELECT 'job' AS kind,
       CASE WHEN pool = 0 THEN job_id::text ELSE job_id || ' of pool ' || pool END AS name,
       role_name AS role, 'read' AS privilege
FROM sched.job_reader
