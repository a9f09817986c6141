-- Who used the processors in the last hour?
SELECT user_name, count(*) AS attempts, round(sum(cpu_s)::numeric, 2) AS cpu_seconds
FROM sched.attempt WHERE pool = 0 AND finished_at > now() - interval '1 hour'
GROUP BY user_name ORDER BY cpu_seconds DESC
