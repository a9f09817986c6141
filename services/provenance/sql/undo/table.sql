-- The table $1: its name, whether a service owns it, whether it has triggers, and its omitted columns.
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.relname),
       n.nspname = 'provenance'
           OR (n.nspname = 'sched' OR n.nspname = 'public' AND c.relname IN ('task', 'worker'))
               AND EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = 'sched')
           OR (n.nspname IN ('mq', 'mq_core') OR n.nspname = 'public' AND c.relname IN ('mailbox', 'message'))
               AND EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = 'mq')
           OR (n.nspname = 'fs' OR n.nspname = 'public'
                   AND c.relname IN ('fs_user', 'directory', 'localized_file', 'parallel_file'))
               AND EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = 'fs'),
       EXISTS (SELECT 1 FROM pg_trigger t WHERE t.tgrelid = c.oid AND NOT t.tgisinternal),
       (SELECT omitted FROM dbos.provenance_tables WHERE table_oid = c.oid)
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.oid = $1
