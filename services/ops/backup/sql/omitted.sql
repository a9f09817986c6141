SELECT (SELECT count(*) FROM dbos.snapshots), (SELECT count(*) FROM dbos.branches)
