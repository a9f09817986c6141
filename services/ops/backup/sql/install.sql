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

-- failure_hint belongs to failure. damage is the last that a command has found. A gap or damage up to
-- accepted_at is no problem.
ALTER TABLE dbos_backup.watched ADD COLUMN IF NOT EXISTS failure_hint text,
                                ADD COLUMN IF NOT EXISTS damage text,
                                ADD COLUMN IF NOT EXISTS damaged_at timestamptz,
                                ADD COLUMN IF NOT EXISTS accepted_at timestamptz;

-- The damage that `dbos backup verify` has found, until it passes again. needs_restore is true if
-- only a trial restore shows it.
ALTER TABLE dbos_backup.watched ADD COLUMN IF NOT EXISTS finding text,
                                ADD COLUMN IF NOT EXISTS needs_restore bool;

-- The backups in the watched stores. A continuous one covers the time until the next takes over.
CREATE TABLE IF NOT EXISTS dbos_backup.backups (
    store text,
    number int8,
    taken_at timestamptz,
    is_continuous bool NOT NULL,
    -- NULL if the backup restores nothing.
    covers_from timestamptz,
    covers_to timestamptz,
    damage text,
    PRIMARY KEY (store, number)
);

CREATE OR REPLACE FUNCTION dbos_backup.moment(stamp int8) RETURNS timestamptz LANGUAGE sql STABLE AS $$
    SELECT to_timestamp(stamp::float8 / 1000000)
$$;

CREATE OR REPLACE VIEW dbos_backup.periods AS
WITH covered AS (
    SELECT store, covers_from, covers_to, is_continuous,
           lead(covers_from) OVER (PARTITION BY store ORDER BY number) AS next_from,
           lead(is_continuous) OVER (PARTITION BY store ORDER BY number) AS is_next_continuous
    FROM dbos_backup.backups WHERE covers_to IS NOT NULL
)
SELECT store, 'covered'::text AS kind, covers_from AS starts_at, covers_to AS ends_at FROM covered
UNION ALL
SELECT store, 'gap', covers_to, next_from FROM covered
WHERE is_continuous AND is_next_continuous AND next_from > covers_to;

-- Ends the problems of all gaps and damage so far. Returns the number of stores.
CREATE OR REPLACE FUNCTION dbos_backup.accept_losses() RETURNS int8 LANGUAGE sql AS $$
    WITH stores AS (UPDATE dbos_backup.watched SET accepted_at = now(), finding = NULL, needs_restore = NULL RETURNING 1)
    SELECT count(*) FROM stores
$$;

CREATE OR REPLACE VIEW dbos_problem.backups AS
WITH stores AS (
    SELECT *, 'run `dbos backup create ' || word
              || CASE WHEN reported_at IS NULL THEN ' --incremental' ELSE ' --continuous' END
              || '` with the store''s options, or `dbos backup unwatch ' || word || '`' AS again,
           'see what remains in `dbos sql -c ''TABLE dbos_backup.periods''`, then run '
           || '`dbos sql -c ''SELECT dbos_backup.accept_losses()''`' AS accept
    FROM (SELECT *, '''' || replace(store, '''', '''"''"''') || '''' AS word FROM dbos_backup.watched) w
)
SELECT 'backup_failed'::text AS kind, store AS subject, failure AS cause,
       concat_ws('. Then ', failure_hint, again) AS fix
FROM stores WHERE failure IS NOT NULL
UNION ALL
SELECT 'backup_old'::text AS kind, store,
       'no backup since ' || coalesce(backed_up_at, watched_since)::text, again
FROM stores WHERE extract(epoch FROM now() - coalesce(backed_up_at, watched_since))::float8 > age_max_s
UNION ALL
SELECT 'backup_damaged'::text AS kind, store, damage, accept
FROM stores WHERE damaged_at > coalesce(accepted_at, '-infinity')
UNION ALL
SELECT 'backup_damaged'::text AS kind, store, 'the verification of ' || store || ' has failed: ' || finding,
       'repair the files from another copy, or take a new backup and prune the damaged ones. Then run `dbos backup verify '
       || word || CASE WHEN needs_restore THEN ' --restore' ELSE '' END || '` with the store''s options'
FROM stores WHERE finding IS NOT NULL AND (damaged_at > coalesce(accepted_at, '-infinity')) IS NOT TRUE
UNION ALL
SELECT 'backup_gap'::text AS kind, s.store,
       format('%s cannot restore the time from %s to %s; gaps: %s',
              s.store, max(p.starts_at), max(p.ends_at), count(*)), s.accept
FROM stores s JOIN dbos_backup.periods p ON p.store = s.store
WHERE p.kind = 'gap' AND p.ends_at > coalesce(s.accepted_at, '-infinity')
GROUP BY s.store, s.accept;
