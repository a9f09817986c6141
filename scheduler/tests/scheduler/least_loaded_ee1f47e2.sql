-- Least loaded: the worker with the most free slots gets the task.
-- Returns the worker's id, or -1 when no worker has a free slot; then nothing was changed.
-- Workers from id 64 on come from the index worker_by_capacity, and the others from a scan.
CREATE OR REPLACE FUNCTION sched_least_loaded(in_key int4, in_task_id int8) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    chosen int4;
    most   int4;
    other  int4;
    waited bool := false;
BEGIN
    LOOP
        SELECT worker_id, capacity INTO chosen, most FROM worker
            WHERE p_key = in_key AND capacity > 0 AND worker_id < 64
            ORDER BY capacity DESC LIMIT 1 FOR UPDATE SKIP LOCKED;
        SELECT worker_id INTO other FROM worker
            WHERE p_key = in_key AND capacity > coalesce(most, 0) AND worker_id >= 64
            ORDER BY capacity DESC LIMIT 1 FOR UPDATE SKIP LOCKED;
        chosen := coalesce(other, chosen);
        EXIT WHEN chosen IS NOT NULL;
        IF waited THEN
            RETURN -1;
        END IF;
        PERFORM worker_id FROM worker WHERE p_key = in_key AND capacity > 0 ORDER BY worker_id LIMIT 1 FOR UPDATE;
        waited := true;
    END LOOP;
    UPDATE worker SET capacity = capacity - 1 WHERE p_key = in_key AND worker_id = chosen;
    INSERT INTO task (p_key, task_id, worker_id, state) VALUES (in_key, in_task_id, chosen, 1);
    RETURN chosen;
END
$$;
