-- The rule of the pool $1, and whether roles can have rules too.
SELECT (SELECT p.sandbox::text FROM sched.pool p WHERE p.pool = $1),
       to_regclass('sched.sandbox_role') IS NOT NULL
