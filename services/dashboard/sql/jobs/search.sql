-- The newest jobs of pool $1 with an id below $2, in state $3, of user $4, whose name contains $5.
-- NULL selects all. If the newest 2,000 jobs do not fill the page, all are searched. GROUP BY gives
-- that search a batch plan, which a scan that LIMIT may end does not get. LIKE runs on whole
-- columns, and strpos row by row.
WITH recent AS (
    SELECT job_id, name, user_name, kind, state, tasks, running, succeeded, failed, submitted_at,
           started_at, finished_at
    FROM (SELECT * FROM sched.job WHERE pool = $1::int4 AND job_id < $2::int8
          ORDER BY job_id DESC LIMIT 2000) newest
    WHERE kind <> 'service' AND NOT expired
      AND ($3::text IS NULL OR state = $3) AND ($4::text IS NULL OR user_name = $4)
      AND ($5::text IS NULL OR strpos(name, $5) > 0)
    LIMIT 51)
SELECT * FROM recent
UNION
(SELECT job_id, name, user_name, kind, state, tasks, running, succeeded, failed, submitted_at,
        started_at, finished_at
 FROM sched.job
 WHERE pool = $1 AND job_id < $2 AND kind <> 'service' AND NOT expired
   AND ($3 IS NULL OR state = $3) AND ($4 IS NULL OR user_name = $4)
   AND ($5 IS NULL OR name LIKE '%' || regexp_replace($5, '[\\%_]', '\\\&', 'g') || '%')
 GROUP BY 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12
 ORDER BY job_id DESC
 LIMIT CASE WHEN (SELECT count(*) FROM recent) = 51 THEN 0 ELSE 51 END)
ORDER BY job_id DESC
