-- Arguments and paths may name a person, so `dbos forget` removes these rows from snapshots.
ALTER TABLE sched.process SET (dbos.transient = true);
ALTER TABLE sched.descriptor SET (dbos.transient = true);

-- The scheduler's migration has set this, but a dump lacks the options of tables.
DO $$
BEGIN
    IF current_database() = 'dbos' THEN
        ALTER TABLE sched.process SET (dbos.cluster_local = true);
        ALTER TABLE sched.descriptor SET (dbos.cluster_local = true);
    END IF;
END
$$;
