SELECT sender, receiver, count(DISTINCT message) AS messages, min(at) AS first_at, max(at) AS last_at
FROM deliveries GROUP BY sender, receiver ORDER BY 1, 2
