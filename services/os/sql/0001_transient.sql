-- Arguments and paths may name a person, so `dbos forget` removes these rows from snapshots.
ALTER TABLE sched.process SET (dbos.transient = true);
ALTER TABLE sched.descriptor SET (dbos.transient = true);
