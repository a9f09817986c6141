-- How many problems the cluster has.
SELECT count(*) AS problems FROM dbos.problems
