-- False if the scheduler's own procedures or tables have replaced some that the access rules change.
-- A reload replaces sched.require_readable first, so an interrupted one shows too.
SELECT (SELECT count(*) FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'sched' AND (
            p.proname = 'require_readable' AND strpos(p.prosrc, '42501') > 0
            OR p.proname = 'proof' AND strpos(p.prosrc, 'prove_caller') > 0
            OR p.proname = 'sync' AND p.prosecdef
            OR p.proname = 'open_login' AND has_function_privilege('dbos_worker', p.oid, 'EXECUTE')
       )) = 4
   AND NOT EXISTS (
        SELECT 1 FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'sched' AND (strpos(p.prosrc, 'sched.refuse_definer') > 0
                                       OR starts_with(p.proname::text, 'gate_') AND NOT p.prosecdef))
   AND (SELECT bool_and(c.relrowsecurity) FROM pg_class c
        WHERE c.oid IN (to_regclass('worker'), to_regclass('task'), to_regclass('sched.pool'),
                        to_regclass('sched.job'), to_regclass('sched.launch'),
                        to_regclass('sched.cron'), to_regclass('sched.service_version')))
