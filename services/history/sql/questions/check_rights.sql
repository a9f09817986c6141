SELECT t.source AS ancestor, min(t.depth) AS depth, bool_and(o.object IS NOT NULL OR c.object IS NOT NULL) AS is_allowed
FROM trace_backwards t LEFT JOIN live_right o ON o.object = t.source LEFT JOIN live_right c ON c.object = t.container
WHERE t.kind = 'read' GROUP BY t.source ORDER BY 2, 1
