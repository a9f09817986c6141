    -- The part of reports.sql for the stored output of jobs.
    SELECT sched.same_role(o.role_name, o.role_id), s.bytes FROM sched.job_owner o
    JOIN sched.output_size s ON s.job_id = o.job_id AND s.pool = o.pool
    WHERE dbos_quota(o.role_name, 'storage') IS NOT NULL
    UNION ALL
