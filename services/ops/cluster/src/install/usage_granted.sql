-- False if the access rules have created the workers' role after the table of samples.
SELECT NOT EXISTS (
    SELECT 1 FROM pg_roles WHERE rolname = 'dbos_worker'
       AND NOT has_function_privilege(oid, 'dbos_usage.record(int4, int8, jsonb)', 'EXECUTE'))
