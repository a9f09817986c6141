-- The named snapshots, newest first.
SELECT name, stamp FROM dbos.snapshots ORDER BY stamp DESC
