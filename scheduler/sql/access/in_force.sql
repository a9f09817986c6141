-- False if the scheduler's own procedures or tables have replaced some that the access rules change.
-- A reload replaces sched.require_job first, so an interrupted one shows too.
SELECT (SELECT count(*) FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'sched' AND (
            p.proname = 'require_job' AND strpos(p.prosrc, '42501') > 0
            OR p.proname = 'submit' AND strpos(p.prosrc, 'gate_submit') > 0
            OR p.proname = 'sync' AND p.prosecdef
            OR p.proname = 'open_login' AND has_function_privilege('dbos_worker', p.oid, 'EXECUTE')
       )) = 4
   AND (SELECT bool_and(c.relrowsecurity) FROM pg_class c
        WHERE c.oid IN (to_regclass('worker'), to_regclass('task'), to_regclass('sched.pool'),
                        to_regclass('sched.job'), to_regclass('sched.launch'),
                        to_regclass('sched.cron'), to_regclass('sched.service_version')))
