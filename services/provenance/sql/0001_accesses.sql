-- Turns the kernel's events, which are about rows, into accesses, which are about files, messages,
-- jobs and users' rows. Every question is asked of the accesses.
--
-- All functions run with their caller's rights, so a caller learns only what its events show.

CREATE SCHEMA IF NOT EXISTS provenance;
GRANT USAGE ON SCHEMA provenance TO PUBLIC;

-- True for a detached file, and for the temporary names of `dbos fs put` and `dbos fs rm`.
CREATE OR REPLACE FUNCTION provenance.is_hidden(parent text, name text) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT starts_with(parent, '~') OR name ~ '^\..*\.[0-9a-f]{32}\.part$'
$$;

CREATE OR REPLACE FUNCTION provenance.file_node(user_name text, parent text, name text) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT 'file:' || user_name || ':' || CASE WHEN parent = '/' THEN '' ELSE parent END || '/' || name
$$;

-- The names of the files that exist, if the caller may list them.
CREATE OR REPLACE FUNCTION provenance.live_files()
RETURNS TABLE (inode text, user_name text, parent text, name text, is_alias bool) LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF to_regclass('public.localized_file') IS NOT NULL
       AND has_table_privilege(to_regclass('public.directory')::oid, 'SELECT') THEN
        RETURN QUERY SELECT d.file_id::text, d.user_name, d.parent, d.name, d.is_alias
                     FROM public.directory d WHERE d.kind <> 0;
    END IF;
END
$$;

-- Each name that a file has had since a time. `choice` is 1 for the name that answers show: the last
-- one that was not hidden.
CREATE OR REPLACE FUNCTION provenance.file_names(since timestamptz DEFAULT '-infinity')
RETURNS TABLE (inode text, node text, choice int8) LANGUAGE sql STABLE AS $$
    WITH seen AS (
        SELECT e.at, e.kind <> 'delete' AS stays, coalesce(e.new_row, e.old_row) AS entry
        FROM dbos_provenance_between(since, 'infinity') e
        WHERE e.database_name = current_database() AND e.table_name = 'public.directory'
    ), named AS (
        SELECT entry->>'file_id' AS inode, entry->>'user_name' AS user_name, entry->>'parent' AS parent,
               entry->>'name' AS name, bool_or(entry->>'is_alias' = 'true') AS is_alias, max(at) AS named_at,
               max(at) FILTER (WHERE stays) AS kept_at
        FROM seen WHERE entry->>'kind' <> '0' GROUP BY 1, 2, 3, 4
        UNION ALL
        SELECT f.inode, f.user_name, f.parent, f.name, f.is_alias, 'infinity', 'infinity' FROM provenance.live_files() f
    )
    SELECT n.inode, provenance.file_node(n.user_name, n.parent, n.name),
           row_number() OVER (PARTITION BY n.inode
                              ORDER BY provenance.is_hidden(n.parent, n.name), n.named_at DESC, n.kept_at DESC NULLS LAST,
                                       n.is_alias IS TRUE, n.parent, n.name)
    FROM named n
$$;

-- The events of this database, each with its actor and with what its row is a part of.
--
-- `identity` stays the same when a file is renamed, and when a subscription copies a publication.
CREATE OR REPLACE FUNCTION provenance.classified(since timestamptz, until timestamptz)
RETURNS TABLE (at timestamptz, partition_id int4, "position" int8, transaction_id int8, kind text, table_name text,
               key jsonb, old_row jsonb, new_row jsonb, user_name text, procedure_name text, job text, workflow text,
               mount text, class text, queue text, actor text, identity text) LANGUAGE sql STABLE AS $$
    WITH event AS (
        SELECT e.*, coalesce(e.new_row, e.old_row) AS content,
               -- A user's table may have one of these names in a database without the services.
               CASE WHEN e.table_name IN ('public.localized_file', 'public.parallel_file') AND e.key ? 'block_no' THEN 'block'
                    WHEN e.table_name = 'public.directory' AND e.key ? 'home' THEN 'entry'
                    WHEN e.table_name = 'public.message' AND e.key ? 'receiver_id' THEN 'mail'
                    WHEN e.table_name IN ('mq.message', 'mq.dead_letter', 'mq.publication') THEN 'message'
                    WHEN e.table_name IN ('sched.job', 'sched.attempt', 'sched.running', 'sched.expired') THEN 'job'
                    ELSE 'row' END AS class
        FROM dbos_provenance_between(since, until) e
        WHERE e.database_name = current_database() AND e.kind NOT IN ('gap', 'call')
    ), queued AS (
        SELECT e.*, CASE e.class WHEN 'mail' THEN 'mailbox:' || (e.key->>'receiver_id')
                                 WHEN 'message' THEN coalesce('topic:' || coalesce(e.key->>'topic', e.content->>'topic'),
                                                              split_part(e.key->>'shard', '/', 1)) END AS queue
        FROM event e
    )
    SELECT e.at, e.partition_id, e.position, e.transaction_id, e.kind, e.table_name, e.key, e.old_row, e.new_row,
           e.user_name, e.procedure_name, nullif(e.job, ''), nullif(e.workflow, ''), nullif(e.mount, ''), e.class, e.queue,
           coalesce('job:' || nullif(e.job, ''), 'workflow:' || nullif(e.workflow, ''), 'mount:' || nullif(e.mount, ''),
                    'user:' || e.user_name),
           CASE e.class
               WHEN 'block' THEN e.key->>'file_id'
               WHEN 'entry' THEN e.content->>'file_id'
               WHEN 'mail' THEN 'message:' || e.queue || '/' || (e.key->>'message_id')
               WHEN 'message' THEN CASE WHEN e.key->>'home' = 'sub' AND e.queue LIKE '%:%' THEN 'offset:'
                                        ELSE 'message:' || e.queue || '/' END || (e.key->>'id')
               WHEN 'job' THEN 'job:' || (e.key->>'pool') || '/' || (e.key->>'job_id')
               ELSE 'row:' || e.table_name || ':' || CASE WHEN e.kind = 'truncate' THEN '*' ELSE e.key::text END END
    FROM queued e
$$;

-- Who did what to which object. Data flows with the actions `read` and `write`. The others are
-- `delete`, `rename`, `scan` (a query of a queue's tables), `submit` and `cancel`.
CREATE OR REPLACE FUNCTION provenance.accesses_between(since timestamptz, until timestamptz)
RETURNS TABLE (at timestamptz, transaction_id int8, actor text, action text, object text, block int8, container text,
               identity text, user_name text, procedure_name text, workflow text, mount text) LANGUAGE sql STABLE AS $$
    WITH event AS (
        SELECT e.*,
               e.class = 'entry' AND e.kind <> 'read'
                   AND NOT provenance.is_hidden(e.key->>'parent', e.key->>'name') AS is_visible
        FROM provenance.classified(since, until) e
        WHERE e.identity IS NOT NULL AND (e.class <> 'entry' OR coalesce(e.new_row, e.old_row)->>'kind' <> '0')
    ), compared AS (
        -- What else the transaction did to the same object, and to the same row.
        SELECT e.*,
               min(e.at) FILTER (WHERE e.kind <> 'read') OVER (PARTITION BY e.transaction_id) AS committed_at,
               bool_or(e.kind <> 'read') OVER same AS is_changed,
               bool_or(e.class = 'block' AND e.kind IN ('insert', 'update')) OVER same AS has_blocks,
               bool_or(e.table_name = 'mq.dead_letter') OVER same AS has_dead_letter,
               bool_or(e.is_visible AND e.kind = 'insert') OVER same AS gains_name,
               bool_or(e.is_visible AND e.kind = 'delete') OVER same AS loses_name
        FROM event e WINDOW same AS (PARTITION BY e.transaction_id, e.identity)
    ), judged AS (
        SELECT e.*, CASE
            WHEN e.class = 'row' THEN
                CASE WHEN e.kind = 'read' THEN 'read' WHEN e.kind IN ('delete', 'truncate') THEN 'delete' ELSE 'write' END
            WHEN e.class = 'mail' THEN
                CASE WHEN e.kind = 'insert' THEN 'write' WHEN e.kind = 'delete' THEN 'read'
                     WHEN e.kind = 'read' AND NOT e.is_changed THEN 'scan' END
            WHEN e.class = 'block' THEN
                CASE WHEN e.kind IN ('insert', 'update') THEN 'write'
                     -- A writer reads the blocks that it changes or deletes, and looks for a file's last block.
                     WHEN e.kind = 'read' AND (e.procedure_name IN ('fs.read_file', 'public.dbfs_read', 'public.dbfs_read_many',
                                                                    'public.dbfs_read_parallel')
                                               OR NOT (e.is_changed OR coalesce(e.procedure_name, '') ~ '^(fs\.|public\.dbfs_)'))
                         THEN 'read' END
            WHEN e.class = 'entry' THEN
                CASE WHEN NOT e.is_visible THEN NULL
                     WHEN e.kind = 'delete' THEN CASE WHEN NOT e.gains_name THEN 'delete' END
                     WHEN e.kind = 'insert' AND (e.loses_name OR e.new_row->>'is_alias' = 'true') THEN 'rename'
                     WHEN e.has_blocks THEN NULL
                     WHEN e.kind = 'insert' OR e.new_row->>'version' <> e.old_row->>'version' THEN 'write' END
            WHEN e.class = 'message' THEN
                CASE WHEN e.kind = 'read' THEN
                         CASE WHEN NOT e.is_changed AND coalesce(e.procedure_name, '') NOT LIKE 'mq.%' THEN 'scan' END
                     WHEN e.table_name = 'mq.publication' THEN CASE WHEN e.kind = 'insert' THEN 'write' END
                     WHEN e.table_name = 'mq.dead_letter' THEN NULL
                     -- A delivery is counted in the message's row, so it is as durable as a write.
                     WHEN (e.new_row->>'deliveries')::int4 > coalesce((e.old_row->>'deliveries')::int4, 0) THEN 'read'
                     -- A subscription's copy and a redriven dead letter are not new messages.
                     WHEN e.kind = 'insert' AND e.identity NOT LIKE 'offset:%' AND NOT e.has_dead_letter THEN 'write' END
            WHEN e.table_name = 'sched.job' THEN
                CASE WHEN e.kind = 'insert' THEN 'submit'
                     WHEN e.kind = 'update' AND e.old_row->>'cancelled_at' IS NULL
                          AND e.new_row->>'cancelled_at' IS NOT NULL THEN 'cancel' END
            END AS action,
            -- A file whose name another file takes in the same transaction is replaced, not deleted.
            e.class = 'entry' AND bool_or(e.kind = 'insert')
                OVER (PARTITION BY e.transaction_id, CASE WHEN e.class = 'entry' THEN e.key::text END) AS is_taken
        FROM compared e
    )
    SELECT DISTINCT least(e.at, e.committed_at), e.transaction_id, e.actor, e.action,
           CASE WHEN e.class IN ('block', 'entry') THEN coalesce(f.node, 'inode:' || e.identity)
                WHEN e.class = 'message' THEN 'message:' || e.queue || '/' || (e.key->>'id')
                ELSE e.identity END,
           CASE WHEN e.class = 'block' THEN (e.key->>'block_no')::int8 END,
           CASE WHEN e.class = 'row' THEN 'table:' || e.table_name ELSE 'queue:' || e.queue END,
           CASE WHEN e.class IN ('block', 'entry') THEN 'inode:' ELSE '' END || e.identity,
           e.user_name, e.procedure_name, e.workflow, e.mount
    FROM judged e LEFT JOIN (SELECT * FROM provenance.file_names(since) n WHERE n.choice = 1) f ON f.inode = e.identity
    WHERE e.action IS NOT NULL AND NOT (e.action = 'delete' AND e.is_taken)
$$;

CREATE OR REPLACE VIEW provenance.accesses AS
SELECT * FROM provenance.accesses_between('-infinity', 'infinity');

-- The first and the last writer of each row, message and block. A file's creation, truncation and
-- deletion have no block.
CREATE OR REPLACE VIEW provenance.writers AS
SELECT object, block, count(*) AS writes,
       (array_agg(actor ORDER BY at, transaction_id))[1] AS first_writer, min(at) AS first_at,
       (array_agg(actor ORDER BY at DESC, transaction_id DESC))[1] AS last_writer, max(at) AS last_at
FROM provenance.accesses_between('-infinity', 'infinity') WHERE action IN ('write', 'delete') GROUP BY object, block;

GRANT SELECT ON provenance.accesses, provenance.writers TO PUBLIC;

-- Who may use which data. An administrator fills it for provenance.check_rights.
CREATE TABLE IF NOT EXISTS provenance.data_right (
    holder text NOT NULL,
    object text NOT NULL,  -- a file, message or row, or all of a `table:NAME` or `queue:NAME`
    PRIMARY KEY (holder, object)
);

-- Compares the reads of the last hour with those of a usual hour. Read events may be repeated, so an
-- actor counts once a second.
CREATE OR REPLACE FUNCTION provenance.default_score() RETURNS TABLE (object text, score float8) LANGUAGE sql STABLE AS $$
    SELECT r.object, count(*) FILTER (WHERE r.at > now() - interval '1 hour')::float8
                     / (1 + count(*) FILTER (WHERE r.at <= now() - interval '1 hour')::float8
                            / greatest(1, extract(epoch FROM now() - min(r.at))::float8 / 3600 - 1))
    FROM (SELECT DISTINCT a.object, a.actor, date_trunc('second', a.at) AS at
          FROM provenance.accesses_between('-infinity', 'infinity') a WHERE a.action = 'read') r
    GROUP BY r.object
$$;

-- An administrator may replace this view. The history service runs its text over the archive.
DO $do$
BEGIN
    IF to_regclass('provenance.score') IS NULL THEN
        CREATE VIEW provenance.score AS SELECT object, score FROM provenance.default_score();
        GRANT SELECT ON provenance.score TO PUBLIC;
    END IF;
END
$do$;
