-- False if the access rules were installed after the views.
SELECT to_regclass('sched.job_owner') IS NULL OR has_schema_privilege('public', 'dbos_os', 'USAGE')
