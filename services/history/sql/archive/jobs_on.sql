-- While this table exists, sched.purge passes each row that it deletes through it. The rows thus reach
-- the archive as events, and with the events' guarantees.
CREATE TABLE IF NOT EXISTS sched.expired (
    pool       int4  NOT NULL,
    job_id     int8  NOT NULL,
    task_index int8  NOT NULL,
    attempt    int4  NOT NULL,
    source     text  NOT NULL,  -- sched.job or sched.attempt
    content    jsonb NOT NULL,
    PRIMARY KEY (pool, job_id, task_index, attempt)
);
ALTER TABLE sched.expired SET (dbos.provenance = 'write_data');
ALTER TABLE sched.expired ENABLE ROW LEVEL SECURITY;
DO $$
BEGIN
    EXECUTE format('ALTER TABLE sched.expired OWNER TO %I',
                   (SELECT pg_get_userbyid(c.relowner) FROM pg_class c WHERE c.oid = to_regclass('sched.job')::oid));
END
$$;
