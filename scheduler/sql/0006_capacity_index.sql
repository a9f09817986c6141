-- The paper's index: all workers of a key, ordered by their free slots. sched_least_loaded reads
-- its first entry. Every policy maintains it, because every placement changes a capacity.
--
-- It replaces the partial index of 0002_jobs.sql, which leaves out the ids below 64.
DROP INDEX IF EXISTS worker_by_capacity;
CREATE INDEX worker_by_capacity ON worker (p_key, capacity DESC, worker_id);
