-- Times are in seconds here. Read events may be repeated, so an actor counts once a second.
WITH seen AS (
    SELECT DISTINCT file_name(object) AS object, actor, at::bigint / 1000000 AS at FROM access WHERE action = 'read'
), counted AS (
    SELECT object, count(*) AS reads, count(*) FILTER (WHERE at > $now::bigint / 1000000 - 3600) AS recent,
           ($now::bigint::double / 1000000 - min(at)) / 3600 AS hours
    FROM seen GROUP BY object
)
SELECT object, recent::double / (1 + (reads - recent) / greatest(1, hours - 1)) AS score FROM counted
