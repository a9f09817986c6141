-- The scheduler's tables of which the caller may see less than the access rules show.
SELECT 'sched.' || c.relname
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = 'sched' AND c.relname IN ('job', 'attempt') AND row_security_active(c.oid)
  AND (SELECT bool_and(p.permissive = 'PERMISSIVE')
              AND bool_or(p.roles::text = '{public}'
                          AND p.qual ~ '^\(?(true|(sched\.)?may_read\(pool, job_id\))\)?$'
                          AND (p.qual LIKE '%true%' OR c.relname = 'attempt'))
       FROM pg_policies p
       WHERE p.schemaname = 'sched' AND p.tablename = c.relname AND p.cmd IN ('SELECT', 'ALL')) IS NOT TRUE
