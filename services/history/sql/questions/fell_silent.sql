SELECT least(sender, receiver) AS one, greatest(sender, receiver) AS other, max(at) AS last_at
FROM deliveries GROUP BY 1, 2 HAVING max(at) < $silent_since ORDER BY 1, 2
