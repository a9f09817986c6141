-- The workflows that have not ended, by application version and executor, with the time at which that
-- executor last started or enqueued one. The last column tells the version that was registered last.
SELECT application_version, executor_id, status = 'PENDING',
       max(CASE status WHEN 'PENDING' THEN updated_at ELSE created_at END),
       false -- unless application_versions.version_name
       (application_version = (SELECT version_name FROM {schema}.application_versions ORDER BY version_timestamp DESC LIMIT 1)) IS TRUE -- if application_versions.version_name
FROM {schema}.workflow_status
WHERE status IN ('PENDING', 'ENQUEUED', 'DELAYED', 'SUSPENDED') AND application_version IS NOT NULL
GROUP BY 1, 2, 3 ORDER BY 4 DESC LIMIT 2000
