-- The built-in policies. A policy returns queue entries in the order in which they should start:
--
--   estimate_s     the expected run time, for backfilling; NULL if it is unknown
--   backfill_rank  the order in which entries may overtake the head; NULL keeps the main order
--   placement      'pack' for the fullest worker that has room, 'spread' for the emptiest
--   shard          if not NULL, only workers near this shard

-- First in, first out within each priority, with EASY backfilling on the time limits.
CREATE OR REPLACE FUNCTION sched.policy_fifo(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, c.time_limit_s, NULL::float8, 'pack', NULL::int4
    FROM sched.candidates(in_pool) c ORDER BY c.priority DESC, c.job_id, c.task_index
$$;

-- FIFO, on the worker with the most free cpus.
CREATE OR REPLACE FUNCTION sched.policy_least_loaded(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, c.time_limit_s, NULL::float8, 'spread', NULL::int4
    FROM sched.candidates(in_pool) c ORDER BY c.priority DESC, c.job_id, c.task_index
$$;

-- Within each priority, the user with the least recent usage goes first. Usage is taken a minute
-- ahead, so that tasks which have just started count.
CREATE OR REPLACE FUNCTION sched.policy_fair_share(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, c.time_limit_s, NULL::float8, 'spread', NULL::int4
    FROM sched.candidates(in_pool) c
    JOIN sched.account a ON a.pool = in_pool AND a.user_name = c.user_name
    ORDER BY c.priority DESC,
        floor(sched.usage(a.usage_s, a.cpus, a.updated_at, in_now + interval '1 minute') * 1000),
        c.job_id, c.task_index
$$;

-- The DBOS paper's policy: a task runs near the partition of its user's home directory, and waits
-- there if those workers are busy. It runs anywhere if no worker near that partition could hold it.
CREATE OR REPLACE FUNCTION sched.policy_locality(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, c.time_limit_s, NULL::float8, 'spread', CASE WHEN q.members <= (
        SELECT sum(sched.slots(w.cpus, w.memory, w.resources, q.cpus, q.memory, q.resources))
        FROM sched.worker w
        WHERE w.pool = in_pool AND w.state = 'ready' AND c.shard = ANY (w.shards)
          AND (q.labels IS NULL OR w.labels @> q.labels)) THEN c.shard END
    FROM sched.candidates(in_pool) c
    JOIN sched.queue q ON q.pool = in_pool AND q.job_id = c.job_id AND q.task_index = c.task_index
    ORDER BY c.priority DESC, c.job_id, c.task_index
$$;

-- FIFO that backfills the shortest time limit first.
CREATE OR REPLACE FUNCTION sched.policy_shortest_first(in_pool int4, in_now timestamptz)
RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
               placement text, shard int4)
LANGUAGE sql AS $$
    SELECT c.job_id, c.task_index, c.time_limit_s, c.time_limit_s, 'pack', NULL::int4
    FROM sched.candidates(in_pool) c ORDER BY c.priority DESC, c.job_id, c.task_index
$$;
