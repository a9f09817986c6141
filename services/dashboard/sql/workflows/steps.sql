-- The recorded steps of workflow $1 after step $2. Values are cut at 2,000 characters.
-- Only those that contain $3, unless that is NULL.
SELECT function_id AS step, function_name AS name, left(output, 2000) AS output,
       left(error, 2000) AS error, child_workflow_id AS child,
       to_timestamp(started_at_epoch_ms / 1000.0) AS started_at,
       to_timestamp(completed_at_epoch_ms / 1000.0) AS completed_at
FROM operation_outputs WHERE workflow_uuid = $1::text AND function_id > $2::int4
  AND ($3::text IS NULL OR strpos(lower(function_name), lower($3)) > 0)
ORDER BY function_id LIMIT 51
