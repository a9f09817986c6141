-- Whether files and queues must obey storage quotas, whether they do, and whether jobs have owners.
SELECT to_regclass('fs.access') IS NOT NULL AND to_regclass('mq_core.secret') IS NOT NULL
       AND (SELECT bool_and(r.rolsuper) FROM pg_namespace n JOIN pg_roles r ON r.oid = n.nspowner
            WHERE n.nspname IN ('fs', 'mq', 'mq_core'))
       AND EXISTS (SELECT 1 FROM pg_roles WHERE dbos_quota(rolname::text, 'storage') IS NOT NULL),
       to_regproc('fs.require_storage') IS NOT NULL,
       EXISTS (SELECT 1 FROM pg_class c JOIN pg_roles r ON r.oid = c.relowner
               WHERE c.oid = to_regclass('sched.job_owner') AND r.rolsuper)
