SELECT min(t.depth) AS depth, t.source AS actor, j.name AS pipeline, max(t.at) AS at
FROM trace_backwards t
     LEFT JOIN jobs j ON j.job_id = TRY_CAST(split_part(t.source, '/', 2) AS bigint)
                     AND starts_with(t.source, concat('job:', j.pool, '/'))
WHERE t.kind = 'write' AND (t.source LIKE 'job:%' OR t.source LIKE 'workflow:%')
GROUP BY t.source, j.name ORDER BY 1, 2
