-- A query with two distinct counts would keep two sets for each object, and could not spill them.
WITH written AS (
    SELECT object, transaction_id, actor FROM accesses WHERE action IN ('write', 'delete')
), most AS (
    SELECT object, count(DISTINCT transaction_id) AS changes FROM written GROUP BY object ORDER BY 2 DESC, 1 LIMIT $top
)
SELECT m.object, m.changes, count(DISTINCT w.actor) AS writers
FROM most m JOIN written w ON w.object = m.object GROUP BY m.object, m.changes ORDER BY 2 DESC, 1
