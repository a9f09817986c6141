-- Why did tasks fail?
SELECT cause || coalesce(' ' || exit_code, '') AS cause, count(*) AS attempts
FROM sched.attempt WHERE pool = 0 AND exit_code IS DISTINCT FROM 0
GROUP BY 1 ORDER BY attempts DESC
