-- Whether the events hold all that a question about lineage needs. An answer from incomplete records
-- would look like an all-clear, so the question fails with 55000 unless provenance.partial is on.

CREATE OR REPLACE FUNCTION provenance.accepts_partial() RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT coalesce(nullif(current_setting('provenance.partial', true), '')::bool, false)
$$;

-- Sets provenance.partial for the transaction. It returns the subject, so a question can call it as its argument.
CREATE OR REPLACE FUNCTION provenance.with_partial(subject text, partial bool) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    PERFORM set_config('provenance.partial', partial::text, true);
    RETURN subject;
END
$$;

-- The tables whose events show the reads of a node. An actor has none.
CREATE OR REPLACE FUNCTION provenance.tables_of(node text) RETURNS text[] LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN node ~ '^(file|inode):' THEN ARRAY['public.localized_file', 'public.parallel_file']
                WHEN node ~ '^(message|queue):mailbox:' THEN ARRAY['public.message']
                WHEN node ~ '^(message|queue):' THEN ARRAY['mq.message']
                WHEN node ~ '^table:' THEN ARRAY[substring(node, 7)]
                WHEN node ~ '^row:' THEN ARRAY[substring(node FROM '^row:((?:"[^"]*"|[^":])+):')]
                ELSE '{}'::text[] END
$$;

-- The tables of users, and those that hold files and queues.
CREATE OR REPLACE FUNCTION provenance.data_tables() RETURNS SETOF text LANGUAGE sql STABLE AS $$
    SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname)
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind = 'r' AND (n.nspname = 'mq' AND c.relname = 'message'
        OR n.nspname !~ '^(pg_.*|information_schema|sched|mq|mq_core|fs|provenance|governance|history|dbos_(backup|branch|cluster|usage))$'
        AND NOT (n.nspname = 'public' AND CASE
            WHEN c.relname IN ('task', 'worker') THEN to_regclass('sched.job') IS NOT NULL
            WHEN c.relname IN ('mailbox', 'message') THEN to_regclass('mq.message') IS NOT NULL
            WHEN c.relname IN ('fs_user', 'directory') THEN to_regclass('public.localized_file') IS NOT NULL
            ELSE c.relname = 'service_migration' END))
$$;

-- Raises 55000 unless the reads that a question depends on were recorded from `start` on. `node` is its
-- subject, and `reached` are the objects and actors that its search has found, each from its time on.
--
-- Data may have left any of these objects. An actor may have passed it on through any table without
-- capture, and may have got it from any table at all.
CREATE OR REPLACE FUNCTION provenance.require_reads(node text, forwards bool, start timestamptz, reached text[],
                                                    times timestamptz[])
RETURNS void LANGUAGE plpgsql STABLE AS $$
DECLARE
    missing text[];
    holders text[];  -- the tables through which data may flow
BEGIN
    IF provenance.accepts_partial() THEN
        RETURN;
    END IF;
    holders := ARRAY(SELECT provenance.data_tables());
    -- Mailboxes have no capture by default. They count once one of them has been used.
    IF to_regclass('mq.message') IS NOT NULL AND has_table_privilege(to_regclass('public.mailbox')::oid, 'SELECT') THEN
        holders := holders || ARRAY(SELECT 'public.message'::text FROM public.mailbox LIMIT 1);
    END IF;
    missing := ARRAY(
        WITH visit AS MATERIALIZED (
            SELECT provenance.tables_of(r.name) AS tables, min(r.at) AS at
            FROM unnest(reached || node, times || start) r (name, at) GROUP BY 1
        ), needed AS (
            SELECT unnest(v.tables) AS name, v.at FROM visit v WHERE forwards
            UNION ALL
            SELECT d.name, start FROM unnest(holders) d (name)
            WHERE EXISTS (SELECT 1 FROM visit v WHERE cardinality(v.tables) = 0)
              AND (NOT forwards OR d.name NOT IN (SELECT t.table_name FROM dbos.provenance_tables t
                                                  JOIN dbos_provenance_readable() r USING (table_oid)
                                                  WHERE r.since <= start))
        ), judged AS (
            SELECT n.name, CASE
                WHEN t.level IS NULL THEN 'not captured'
                WHEN r.since IS NULL THEN 'hidden from this role'
                WHEN r.since > n.at THEN 'hidden from this role until ' || r.since
                -- The delivery of a message is a write.
                WHEN t.level = 'write_data' AND n.name IN ('mq.message', 'public.message')
                     AND to_regclass('mq.message') IS NOT NULL THEN NULL
                WHEN t.reads_since IS NULL THEN 'level ' || t.level
                WHEN t.reads_since > n.at THEN 'until ' || t.reads_since END AS cause
            FROM (SELECT name, min(at) AS at FROM needed GROUP BY 1) n
                 LEFT JOIN dbos.provenance_tables t ON t.table_name = n.name
                 LEFT JOIN dbos_provenance_readable() r ON r.table_oid = t.table_oid
        )
        SELECT format('%s (%s)', j.name, j.cause) FROM judged j WHERE j.cause IS NOT NULL ORDER BY 1);
    IF cardinality(missing) > 0 THEN
        RAISE EXCEPTION 'the answer would be incomplete, because reads were not recorded: %',
            array_to_string(missing[1:20], ', ')
                || CASE WHEN cardinality(missing) > 20 THEN format(' and %s more', cardinality(missing) - 20) ELSE '' END
            USING ERRCODE = '55000',
                  HINT = '--partial, or SET provenance.partial = on, shows what is recorded; '
                         || '`dbos provenance enable TABLE --level reads` records the reads from then on';
    END IF;
END
$$;

-- As provenance.require_reads, and also raises 55000 if the journals have lost events of the period.
-- The period from -infinity starts with the retained events.
CREATE OR REPLACE FUNCTION provenance.require_complete(subject text, forwards bool, since timestamptz,
                                                       reached text[] DEFAULT '{}', times timestamptz[] DEFAULT '{}')
RETURNS bool LANGUAGE plpgsql STABLE AS $$
DECLARE
    removed timestamptz;
    lost    int8;
    cause   text;
BEGIN
    IF provenance.accepts_partial() THEN
        RETURN true;
    END IF;
    removed := (SELECT max(p.removed_until) FROM dbos.provenance_partitions p);
    lost := (SELECT l.n FROM dbos_provenance_lost(since, 'infinity') l (n));
    cause := CASE WHEN lost > 0 THEN format('%s events of the period were not recorded', lost)
                  WHEN isfinite(since) AND removed >= since THEN format('events until %s have expired', removed) END;
    IF cause IS NOT NULL THEN
        RAISE EXCEPTION 'the answer would be incomplete, because %', cause USING ERRCODE = '55000',
            HINT = 'start the period later; --partial, or SET provenance.partial = on, shows what is recorded';
    END IF;
    PERFORM provenance.require_reads(provenance.node(subject), forwards, greatest(since, removed), reached, times);
    RETURN true;
END
$$;
