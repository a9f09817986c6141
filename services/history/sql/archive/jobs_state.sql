-- Whether the scheduler passes its expired jobs to the archive.
SELECT CASE WHEN to_regclass('sched.job') IS NULL THEN 'no_scheduler'
            WHEN EXISTS (SELECT 1 FROM dbos.provenance_tables t
                         WHERE t.table_name = 'sched.expired' AND t.level <> 'writes') THEN 'on'
            ELSE 'off' END
