-- Idle workers that prove their life without a write. See jobs/quiet.sql.

-- quiet_lease_s is the length of a quiet worker's lease, and NULL for any other worker. has_quiet
-- is true if the pool may have a quiet worker.
ALTER TABLE sched.pool ADD COLUMN IF NOT EXISTS has_quiet bool NOT NULL DEFAULT false;
ALTER TABLE sched.worker ADD COLUMN IF NOT EXISTS quiet_lease_s float8;

-- A worker of the table worker is quiet while its last_seen has this value.
ALTER TABLE sched.task_worker ADD COLUMN IF NOT EXISTS quiet_until timestamptz;

-- See 0005_liveness.sql.
SET LOCAL check_function_bodies = off;

-- The last heartbeat of a quiet worker. A server that holds none counts the worker as alive.
CREATE OR REPLACE FUNCTION sched.heard_at(in_table regclass, in_key int4, in_worker_id int4)
RETURNS timestamptz LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN least(dbos_last_heartbeat(in_table, in_key, in_worker_id), now());
EXCEPTION WHEN undefined_function THEN
    RETURN now();
END
$$;

-- The end of a worker's lease, from the columns of its row.
CREATE OR REPLACE FUNCTION sched.lease_end(
    in_pool int4, in_worker_id int4, in_lease_until timestamptz, in_quiet_lease_s float8)
RETURNS timestamptz LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF in_quiet_lease_s IS NULL THEN
        RETURN in_lease_until;
    END IF;
    RETURN least(in_lease_until, sched.heard_at('sched.worker', in_pool, in_worker_id)
                                 + make_interval(secs => in_quiet_lease_s));
END
$$;

CREATE OR REPLACE VIEW sched.worker_list AS
SELECT pool, worker_id, name, host,
       CASE WHEN state IN ('ready', 'draining')
                 AND sched.lease_end(pool, worker_id, lease_until, quiet_lease_s) < now() THEN 'lost'
            ELSE state END AS state,
       tasks, cpus, free_cpus, memory, free_memory, resources - 'quarantine' AS resources,
       free_resources - 'quarantine' AS free_resources, labels, shards, limits,
       CASE WHEN quiet_lease_s IS NULL THEN last_seen
            ELSE sched.heard_at('sched.worker', pool, worker_id) END AS last_seen
FROM sched.worker;
