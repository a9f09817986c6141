SELECT min(depth) AS depth, source, target, min(at) AS at, kind FROM trace_forwards
GROUP BY source, target, kind ORDER BY 1, 4, 2, 3
