-- Least loaded: sched_fifo with another order. The worker with the most free slots gets the task,
-- and the lowest id wins a tie. The index worker_by_capacity has this order.
-- Returns the worker's id, or -1 when no worker has a free slot; then nothing was changed.
CREATE OR REPLACE FUNCTION sched_least_loaded(in_key int4, in_task_id int8) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    chosen int4;
    waited bool := false;
BEGIN
    LOOP
        SELECT worker_id INTO chosen FROM worker
            WHERE p_key = in_key AND capacity > 0
            ORDER BY capacity DESC, worker_id LIMIT 1 FOR UPDATE SKIP LOCKED;
        EXIT WHEN FOUND;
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
