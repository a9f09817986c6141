SELECT count(*) > 0 AS finished FROM jobs
WHERE name = $pipeline AND state = 'succeeded' AND finished_at >= $since AND finished_at < $until
