SET client_min_messages = warning;
CREATE SCHEMA IF NOT EXISTS dbos_backup;
CREATE SCHEMA IF NOT EXISTS dbos_problem;

-- One row for each store that `dbos backup create --max-age` or `--continuous` has named. It holds no secret.
CREATE TABLE IF NOT EXISTS dbos_backup.watched (
    store text PRIMARY KEY,
    age_max_s float8 NOT NULL,
    watched_since timestamptz NOT NULL DEFAULT now(),
    backed_up_at timestamptz,
    -- Of the last attempt.
    failure text,
    -- Of a continuous backup: its last report, the store's name in the audit table, and its newest erasure.
    reported_at timestamptz,
    registered_as text,
    erased_at_us int8
);

CREATE OR REPLACE VIEW dbos_problem.backups AS
WITH stores AS (
    SELECT *, CASE WHEN reported_at IS NULL THEN ' --incremental' ELSE ' --continuous' END AS mode
    FROM dbos_backup.watched
)
SELECT kind, store AS subject, cause,
       'run `dbos backup create ' || quote_literal(store) || mode || '` with the store''s options, '
       || 'or `dbos backup unwatch ' || quote_literal(store) || '`' AS fix
FROM (
    SELECT 'backup_failed'::text AS kind, store, mode, failure AS cause
    FROM stores WHERE failure IS NOT NULL
    UNION ALL
    SELECT 'backup_old', store, mode, 'no backup since ' || coalesce(backed_up_at, watched_since)::text
    FROM stores
    WHERE extract(epoch FROM now() - coalesce(backed_up_at, watched_since))::float8 > age_max_s
) found;
