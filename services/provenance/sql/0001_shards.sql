-- A subscription of a topic with several shards also has copies in the homes `sub#N`. This is
-- provenance.classified of 0001_accesses.sql, with those homes.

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
               WHEN 'message' THEN CASE WHEN split_part(e.key->>'home', '#', 1) = 'sub' AND e.queue LIKE '%:%' THEN 'offset:'
                                        ELSE 'message:' || e.queue || '/' END || (e.key->>'id')
               WHEN 'job' THEN 'job:' || (e.key->>'pool') || '/' || (e.key->>'job_id')
               ELSE 'row:' || e.table_name || ':' || CASE WHEN e.kind = 'truncate' THEN '*' ELSE e.key::text END END
    FROM queued e
$$;
