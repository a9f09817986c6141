-- How the services' tables and procedures behave in a branch. The kernel calls this function, and
-- a later row overrides an earlier one. A row counts only if the table in its first column exists,
-- because without that service a user may have a table of the same name.
CREATE OR REPLACE FUNCTION dbos_branch.rules() RETURNS TABLE (name text, rule text, handler text)
LANGUAGE sql STABLE AS $$
    SELECT n, r.rule, r.handler FROM (VALUES
        ('dbos_branch.effect', 'live', NULL, 'dbos_branch.* public.service_migration'),
        ('dbos_branch.effect', 'empty', NULL, 'dbos_branch.effect'),
        ('dbos_branch.effect', 'finish', 'run_effect', 'dbos_branch.effect'),
        ('dbos_branch.effect', 'record', 'record_merge', 'dbos_branch.merge'),

        ('provenance.data_right', 'live', NULL, 'provenance.*'),
        ('governance.opt_out', 'live', NULL, 'governance.*'),
        ('history.archive', 'live', NULL, 'history.archive history.file_table'),
        ('dbos_cluster.machine', 'live', NULL, 'dbos_cluster.*'),

        ('fs.tree', 'merged', NULL,
            'fs.* public.fs_user public.directory public.localized_file public.parallel_file'),
        ('fs.tree', 'private', NULL, 'fs.tree fs.quota'),
        ('fs.tree', 'empty', NULL, 'fs.mount fs.handle fs.file_lock dbos_branch.locked_file'),
        ('fs.tree', 'lock', 'check_lock', 'dbos_branch.locked_file'),
        -- Each change of a file's blocks also changes its entry.
        ('fs.tree', 'unvalidated', NULL,
            'public.localized_file public.parallel_file fs.block_claim fs.block_permit'),
        ('fs.tree', 'resolve', 'resolve_directory', 'public.directory'),
        ('fs.tree', 'resolve', 'resolve_root', 'fs.root'),
        ('fs.block_claim', 'resolve', 'resolve_claim', 'fs.block_claim fs.block_permit'),
        ('fs.tree', 'finish', 'finish_entry', 'public.directory'),
        ('fs.tree', 'finish', 'finish_tree', 'fs.tree'),
        ('fs.tree', 'substitute', 'check_directory', 'public.dbfs_check_directory'),
        ('fs.tree', 'substitute', 'set_quota', 'fs.set_quota'),
        ('fs.tree', 'substitute', 'note_lock', 'fs.note_lock'),
        ('fs.tree', 'substitute', 'leave_uncollected', 'dbos_branch.collect_later'),

        ('mq.shard', 'live', NULL, 'mq.* mq_core.* public.mailbox public.message'),
        ('mq.shard', 'substitute', 'send_at', 'mq.send_at'),
        ('mq.shard', 'substitute', 'publish_at', 'mq.publish_at'),
        ('mq.shard', 'substitute', 'ack_at', 'mq.ack_at'),
        ('mq.shard', 'substitute', 'reply_at', 'mq.reply_at'),
        ('mq.shard', 'substitute', 'receive_at', 'mq.receive_at'),
        ('mq.shard', 'substitute', 'mail', 'public.msg_send'),
        ('mq.shard', 'substitute', 'mail_batch', 'public.msg_send_batch public.msg_send_packed'),

        ('sched.pool', 'live', NULL, 'sched.* public.worker public.task'),
        ('sched.pool', 'merged', NULL, 'sched.job sched.step sched.launch sched.task sched.edge'),
        ('sched.pool', 'merged', NULL, 'sched.environment sched.request sched.job_owner'),
        ('sched.pool', 'merged', NULL, 'sched.input sched.written'),
        ('sched.pool', 'unvalidated', NULL, 'sched.*'),
        ('sched.pool', 'empty', NULL, 'sched.caller'),
        ('sched.pool', 'finish', 'finish_job', 'sched.job'),
        ('sched.pool', 'substitute', 'defers_jobs', 'sched.in_explicit_transaction'),
        ('sched.pool', 'substitute', 'tick', 'sched.tick'),
        ('sched.pool', 'substitute', 'wait', 'sched.wait')
    ) AS r (needs, rule, handler, names)
    CROSS JOIN LATERAL unnest(string_to_array(r.names, ' ')) n
    WHERE to_regclass(r.needs) IS NOT NULL
$$;
