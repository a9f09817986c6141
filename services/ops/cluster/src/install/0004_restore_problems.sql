-- The check of a restored cluster. See 0001_problems.sql.

CREATE OR REPLACE VIEW dbos_problem.restore AS
SELECT 'work_held'::text AS kind, 'cluster'::text AS subject,
       'this cluster was restored from a backup, so it holds the original''s jobs, schedules, services and alerts'::text AS cause,
       'run `dbos backup release` if they are to run here; the original may still run them too'::text AS fix
WHERE current_setting('dbos.held_before', true) <> '';
