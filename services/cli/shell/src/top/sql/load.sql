-- Percentiles cannot be summed, so these are the slowest node's.
SELECT at, sum(statements)::int8 AS statements, sum(errors)::int8 AS errors,
       max(p50_ms) AS p50_ms, max(p99_ms) AS p99_ms
FROM dbos.samples
WHERE at > now() - interval '61.3 seconds'
GROUP BY at
ORDER BY at
