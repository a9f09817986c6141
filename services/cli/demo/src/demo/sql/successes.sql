-- The tasks of job $1 that have exactly one successful attempt.
SELECT count(*) FROM (
    SELECT task_index FROM sched.attempt
    WHERE pool = 0 AND job_id = $1 AND cause = 'exit' AND exit_code = 0
    GROUP BY task_index HAVING count(*) = 1) once
