SET client_min_messages = warning;
CREATE SCHEMA IF NOT EXISTS dbos_backup;
CREATE SCHEMA IF NOT EXISTS dbos_problem;

-- One row for each store that `dbos backup create --max-age` has named. It holds no secret.
CREATE TABLE IF NOT EXISTS dbos_backup.watched (
    store text PRIMARY KEY,
    age_max_s float8 NOT NULL,
    watched_since timestamptz NOT NULL DEFAULT now(),
    backed_up_at timestamptz,
    -- Of the last attempt.
    failure text
);

CREATE OR REPLACE VIEW dbos_problem.backups AS
SELECT kind, store AS subject, cause,
       'run `dbos backup create ' || quote_literal(store) || ' --incremental` with the store''s options, '
       || 'or `dbos backup unwatch ' || quote_literal(store) || '`' AS fix
FROM (
    SELECT 'backup_failed'::text AS kind, store, failure AS cause
    FROM dbos_backup.watched WHERE failure IS NOT NULL
    UNION ALL
    SELECT 'backup_old', store, 'no backup since ' || coalesce(backed_up_at, watched_since)::text
    FROM dbos_backup.watched
    WHERE extract(epoch FROM now() - coalesce(backed_up_at, watched_since))::float8 > age_max_s
) found;
