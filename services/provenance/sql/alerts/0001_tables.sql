-- Alerts. Only superusers use these tables, because a rule runs with a superuser's privileges.
-- `home` is always 0, which keeps all rows in one partition.
CREATE SCHEMA IF NOT EXISTS provenance;

CREATE TABLE IF NOT EXISTS provenance.alert (
    home       int4 NOT NULL DEFAULT 0 CHECK (home = 0),
    name       text NOT NULL,
    -- Reads `events` or `audit`, and returns `at`, `subject` and `amount`.
    query      text NOT NULL,
    threshold  int8 NOT NULL CHECK (threshold >= 1),
    window_s   int4 NOT NULL CHECK (window_s BETWEEN 1 AND 3600),
    enabled    bool NOT NULL DEFAULT true,
    -- Earlier events do not count.
    since      timestamptz NOT NULL DEFAULT now(),
    fired      int8 NOT NULL DEFAULT 0,
    fired_at   timestamptz,
    -- The rule's last failure.
    error      text,
    failed_at  timestamptz,
    PRIMARY KEY (home, name)
);

-- What each rule has counted, by second since 1970, while it is in the rule's window.
CREATE TABLE IF NOT EXISTS provenance.alert_count (
    home     int4 NOT NULL,
    name     text NOT NULL,
    subject  text NOT NULL,
    second   int8 NOT NULL,
    amount   int8 NOT NULL,
    PRIMARY KEY (home, name, subject, second)
);

-- The last second at which a subject was at its rule's threshold.
CREATE TABLE IF NOT EXISTS provenance.alert_burst (
    home     int4 NOT NULL,
    name     text NOT NULL,
    subject  text NOT NULL,
    second   int8 NOT NULL,
    PRIMARY KEY (home, name, subject)
);

-- The last event of each partition that the rules have seen.
CREATE TABLE IF NOT EXISTS provenance.alert_cursor (
    home          int4 NOT NULL,
    partition_id  int4 NOT NULL,
    position      int8 NOT NULL,
    PRIMARY KEY (home, partition_id)
);

-- One row, which an evaluation locks.
CREATE TABLE IF NOT EXISTS provenance.alert_state (
    home      int4 PRIMARY KEY,
    -- The rules have seen the audit table up to here.
    audit_at  timestamptz NOT NULL,
    -- Workers leave the next evaluation until then.
    next_at   timestamptz NOT NULL,
    -- Events that expired before the rules saw them.
    missed    int8 NOT NULL
);

INSERT INTO provenance.alert_state VALUES (0, now(), now(), 0) ON CONFLICT DO NOTHING;

-- The services delete and read their own rows all the time. Of those, only removed files and
-- reads of files' contents count.
INSERT INTO provenance.alert (name, threshold, window_s, query) VALUES
('mass-delete', 1000, 60, $$SELECT at, user_name AS subject,
    CASE kind WHEN 'truncate' THEN 1000000000 ELSE 1 END AS amount
FROM events
WHERE kind IN ('delete', 'truncate') AND table_name !~ '^(sched|mq|fs|provenance)[.]'
    AND NOT (database_name = current_database() AND table_name IN ('public.localized_file',
        'public.parallel_file', 'public.message', 'public.task', 'public.worker'))$$),
('refused-logins', 10, 60, $$SELECT at, regexp_replace(client, ':[0-9]+$', '') AS subject, 1 AS amount
FROM audit
WHERE event = 'login_refused'$$),
('mass-read', 100000, 60, $$SELECT at, user_name AS subject, 1 AS amount
FROM events
WHERE kind = 'read' AND table_name !~ '^(sched|mq|fs|provenance)[.]'$$)
ON CONFLICT DO NOTHING;
