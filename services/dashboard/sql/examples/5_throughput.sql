-- How many statements did the cluster answer each second?
SELECT at, sum(statements) AS statements, sum(errors) AS errors
FROM dbos.samples WHERE at <= now() AND at > now() - interval '3 minutes'
GROUP BY at ORDER BY at
