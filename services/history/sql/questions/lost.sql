SELECT min(at) AS at FROM event WHERE lost IS NOT NULL AND at >= $since HAVING count(*) > 0
