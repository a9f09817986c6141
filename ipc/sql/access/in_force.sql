-- False if the service's own files have replaced a table or a procedure that the rules change.
-- A procedure has a copy in mq_core if the rules replace it.
SELECT (SELECT bool_and(c.relrowsecurity) FROM pg_class c
        WHERE c.oid IN (to_regclass('mq.shard'), to_regclass('mq.message'),
                        to_regclass('mq.dead_letter'), to_regclass('mq.dedup'),
                        to_regclass('mq.pending_reply'), to_regclass('mq.stream'),
                        to_regclass('mq.topic'), to_regclass('mq.publication'),
                        to_regclass('mq.topic_cursor'), to_regclass('mq.message_range'),
                        to_regclass('mq.topic_shard')))
   AND NOT EXISTS (
        SELECT 1 FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'mq' AND p.prosrc !~ 'mq_(gate|core)\.' AND p.proname <> 'allows'
          AND p.proname IN (SELECT c.proname FROM pg_proc c
                            JOIN pg_namespace m ON m.oid = c.pronamespace
                            WHERE m.nspname = 'mq_core'))
