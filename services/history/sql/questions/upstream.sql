SELECT min(depth) AS depth, source, target, max(at) AS at, kind FROM trace_backwards
GROUP BY source, target, kind ORDER BY 1, 4, 2, 3
