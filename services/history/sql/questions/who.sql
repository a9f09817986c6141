SELECT actor, user_name, action, file_name(object) AS object, count(DISTINCT transaction_id) AS transactions,
       min(at) AS first_at, max(at) AS last_at
FROM access_of_node WHERE at >= $since GROUP BY 1, 2, 3, 4 ORDER BY 6, 1, 3, 4
