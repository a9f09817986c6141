-- False if the service's own migrations have replaced a table or a trigger that the rules change.
SELECT (SELECT bool_and(c.relrowsecurity) FROM pg_class c
        WHERE c.oid IN (to_regclass('fs_user'), to_regclass('directory'),
                        to_regclass('localized_file'), to_regclass('parallel_file'),
                        to_regclass('fs.root'), to_regclass('fs.tree'), to_regclass('fs.xattr'),
                        to_regclass('fs.mount'), to_regclass('fs.handle'),
                        to_regclass('fs.file_lock'), to_regclass('fs.quota'),
                        to_regclass('fs.block_claim'), to_regclass('fs.block_permit'),
                        to_regclass('fs.made_private')))
   AND (SELECT bool_and(p.prosecdef) FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'fs' AND p.proname IN ('charge', 'credit'))
