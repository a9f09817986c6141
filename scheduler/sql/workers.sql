-- Workers come, show that they live, and are missed.

-- Gives back every unfinished task of a worker: pending, without a worker. Returns their number. The caller holds the
-- worker's row lock, or there is no such row.
CREATE OR REPLACE FUNCTION sched_release(in_key int4, in_worker_id int4) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    released int4;
BEGIN
    UPDATE task SET worker_id = -1, state = 1, started_at = NULL
        WHERE p_key = in_key AND worker_id = in_worker_id AND state IN (1, 2);
    GET DIAGNOSTICS released = ROW_COUNT;
    DELETE FROM sched.task_worker t WHERE t.p_key = in_key AND t.worker_id = in_worker_id;
    RETURN released;
END
$$;

-- As sched_release, for a worker that has died. A task in its fifth attempt may be the cause, and
-- ends with the exit code 125.
CREATE OR REPLACE FUNCTION sched_release_dead(in_key int4, in_worker_id int4) RETURNS int4
LANGUAGE plpgsql AS $$
BEGIN
    UPDATE task SET state = 3, exit_code = 125, finished_at = now()
    WHERE p_key = in_key AND worker_id = in_worker_id AND state = 2 AND attempts >= 5;
    RETURN sched_release(in_key, in_worker_id);
END
$$;

-- Derives a worker's free slots from its unfinished tasks. The caller holds the worker's lock.
CREATE OR REPLACE FUNCTION sched_recount(in_key int4, in_worker_id int4) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    used int8;
BEGIN
    SELECT count(*) INTO used FROM task
    WHERE p_key = in_key AND worker_id = in_worker_id AND state IN (1, 2);
    UPDATE worker SET capacity = greatest(slots - used, 0)
    WHERE p_key = in_key AND worker_id = in_worker_id AND capacity <> greatest(slots - used, 0);
END
$$;

-- Returns those of a worker's tasks that were cancelled or deleted, and frees their slots. From its
-- first call on, a worker counts as lost after five seconds without a heartbeat.
CREATE OR REPLACE FUNCTION sched_check_in(in_key int4, in_worker_id int4, in_tasks int8[])
RETURNS int8[] LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    IF FOUND THEN
        INSERT INTO sched.task_worker (p_key, worker_id) VALUES (in_key, in_worker_id)
        ON CONFLICT DO NOTHING;
        PERFORM sched_recount(in_key, in_worker_id);
    END IF;
    RETURN ARRAY(SELECT id FROM unnest(in_tasks) id WHERE NOT EXISTS (
        SELECT 1 FROM task
        WHERE p_key = in_key AND task_id = id AND worker_id = in_worker_id AND state = 2));
END
$$;

-- When a worker last showed that it lives. NULL: there is no such worker.
CREATE OR REPLACE FUNCTION sched_last_seen(in_key int4, in_worker_id int4) RETURNS timestamptz
LANGUAGE plpgsql AS $$
DECLARE
    seen timestamptz := (SELECT last_seen FROM worker WHERE p_key = in_key AND worker_id = in_worker_id);
BEGIN
    PERFORM 1 FROM sched.task_worker t
    WHERE t.p_key = in_key AND t.worker_id = in_worker_id AND t.quiet_until = seen;
    IF NOT FOUND THEN
        RETURN seen;
    END IF;
    RETURN least(seen, sched.heard_at('worker', in_key, in_worker_id));
END
$$;

-- Makes a worker without tasks quiet, or lets it stay so. Only the kernel can. Its last_seen moves
-- ten minutes ahead, and sched_beat replaces sched_heartbeat. False: it must go on as before.
CREATE OR REPLACE FUNCTION sched_rest(in_key int4, in_worker_id int4) RETURNS bool
LANGUAGE plpgsql AS $$
DECLARE
    ahead timestamptz := now() + interval '10 minutes';
BEGIN
    PERFORM 1 FROM worker
    WHERE p_key = in_key AND worker_id = in_worker_id AND capacity = slots AND slots > 0 FOR UPDATE;
    IF NOT FOUND OR dbos_heartbeat('worker', in_key, in_worker_id) IS NULL THEN
        RETURN false;
    END IF;
    UPDATE sched.task_worker t SET quiet_until = ahead WHERE t.p_key = in_key AND t.worker_id = in_worker_id;
    IF FOUND THEN
        UPDATE worker SET last_seen = ahead WHERE p_key = in_key AND worker_id = in_worker_id;
    END IF;
    RETURN FOUND;
END
$$;

-- Ends a worker's quiet, and returns its last_seen. NULL: there is no such worker. Only the worker
-- moves that time. sched_last_seen of a quiet worker also moves when its key gets a new leader.
CREATE OR REPLACE FUNCTION sched_wake(in_key int4, in_worker_id int4) RETURNS timestamptz
LANGUAGE plpgsql AS $$
DECLARE
    stored timestamptz;
    seen   timestamptz;
BEGIN
    SELECT last_seen INTO stored FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    seen := sched_last_seen(in_key, in_worker_id);
    IF seen <> stored THEN
        UPDATE worker SET last_seen = seen WHERE p_key = in_key AND worker_id = in_worker_id;
    END IF;
    RETURN seen;
END
$$;

-- A quiet worker's heartbeat, which writes nothing. False: it must call sched_heartbeat, because its
-- row has changed, or because a worker of its key was not seen for in_timeout_s seconds.
CREATE OR REPLACE FUNCTION sched_beat(in_key int4, in_worker_id int4, in_timeout_s float8) RETURNS bool
LANGUAGE plpgsql AS $$
DECLARE
    cutoff timestamptz := now() - in_timeout_s * interval '1 second';
BEGIN
    PERFORM 1 FROM worker
    WHERE p_key = in_key AND worker_id = in_worker_id AND capacity = slots AND slots > 0 AND last_seen > now();
    IF NOT FOUND OR dbos_heartbeat('worker', in_key, in_worker_id) IS NULL THEN
        RETURN false;
    END IF;
    RETURN NOT EXISTS (SELECT 1 FROM worker WHERE p_key = in_key AND cutoff >
        CASE WHEN last_seen > now() THEN sched_last_seen(in_key, worker_id) ELSE last_seen END);
END
$$;

-- Registers a worker with all its slots free. A worker that comes back under its old id gives back what it had.
-- Returns the number of tasks given back.
CREATE OR REPLACE FUNCTION sched_register(in_key int4, in_worker_id int4, in_slots int4, in_data_shard int4, in_url text)
RETURNS int4 LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO worker (p_key, worker_id, capacity, slots, data_shard, url)
        VALUES (in_key, in_worker_id, in_slots, in_slots, in_data_shard, in_url)
        ON CONFLICT (p_key, worker_id) DO UPDATE
        SET capacity = EXCLUDED.capacity, slots = EXCLUDED.slots, data_shard = EXCLUDED.data_shard,
            url = EXCLUDED.url, last_seen = now();
    RETURN sched_release_dead(in_key, in_worker_id);
END
$$;

-- Registers a worker that is not there, with all its slots free. False: there is one of this id, and nothing was changed.
CREATE OR REPLACE FUNCTION sched_join(in_key int4, in_worker_id int4, in_slots int4, in_data_shard int4, in_url text)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO worker (p_key, worker_id, capacity, slots, data_shard, url)
        VALUES (in_key, in_worker_id, in_slots, in_slots, in_data_shard, in_url)
        ON CONFLICT DO NOTHING;
    RETURN FOUND;
END
$$;

-- Removes a worker that was seen at in_last_seen and not since; its unfinished tasks wait again. False: there is none such.
CREATE OR REPLACE FUNCTION sched_expire(in_key int4, in_worker_id int4, in_last_seen timestamptz) RETURNS bool
LANGUAGE plpgsql AS $$
DECLARE
    stored timestamptz;
    seen   timestamptz;
BEGIN
    SELECT last_seen INTO stored FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    seen := sched_last_seen(in_key, in_worker_id);
    -- The column stands still while a worker is quiet. A caller that has read it waits for two heartbeats.
    IF (seen = in_last_seen OR stored = in_last_seen AND seen <= now() - interval '2 seconds') IS NOT TRUE THEN
        RETURN false;
    END IF;
    DELETE FROM worker WHERE p_key = in_key AND worker_id = in_worker_id;
    PERFORM sched_release_dead(in_key, in_worker_id);
    RETURN true;
END
$$;

-- Removes the workers of a key that were not seen for in_timeout_s seconds; their unfinished tasks wait again.
-- Returns the number of tasks given back.
CREATE OR REPLACE FUNCTION sched_reap(in_key int4, in_timeout_s float8) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    dead     record;
    released int4 := 0;
BEGIN
    FOR dead IN SELECT worker_id FROM worker
                WHERE p_key = in_key AND now() - in_timeout_s * interval '1 second' >
                    CASE WHEN last_seen > now() THEN sched_last_seen(in_key, worker_id) ELSE last_seen END
                ORDER BY worker_id FOR UPDATE SKIP LOCKED  -- one that is showing life at this moment has its row locked
    LOOP
        released := released + sched_release_dead(in_key, dead.worker_id);
        DELETE FROM worker WHERE p_key = in_key AND worker_id = dead.worker_id;
    END LOOP;
    RETURN released;
END
$$;

-- Says that a worker lives, and reaps those of its key that were not seen for in_timeout_s seconds (sched_reap); nobody if that
-- is NULL. Returns the number of tasks given back. NULL: this worker was reaped itself, and must register again.
CREATE OR REPLACE FUNCTION sched_heartbeat(in_key int4, in_worker_id int4, in_timeout_s float8) RETURNS int4
LANGUAGE plpgsql AS $$
DECLARE
    seen timestamptz;
BEGIN
    SELECT last_seen INTO seen FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    UPDATE worker SET last_seen = now() WHERE p_key = in_key AND worker_id = in_worker_id;
    -- Nobody is seen while the database cannot be reached: who was away himself does not know who is dead.
    IF seen > now() - in_timeout_s / 2 * interval '1 second' THEN
        RETURN sched_reap(in_key, in_timeout_s);
    END IF;
    RETURN 0;
END
$$;

-- A worker takes no more tasks, and may end those that it runs: no policy chooses it, a pull of it that waits comes back,
-- and what it has not begun waits for another. Returns how many tasks that is.
CREATE OR REPLACE FUNCTION sched_drain(in_key int4, in_worker_id int4) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    released int4;
BEGIN
    UPDATE worker SET capacity = 0, slots = 0 WHERE p_key = in_key AND worker_id = in_worker_id;
    UPDATE task SET worker_id = -1 WHERE p_key = in_key AND worker_id = in_worker_id AND state = 1;
    GET DIAGNOSTICS released = ROW_COUNT;
    RETURN released;
END
$$;

-- A worker that was told to take no more (sched_drain) takes tasks again, in_slots at once. Those in in_tasks it runs; what else
-- it has got waits again. Returns how many tasks that is. NULL: there is no such worker.
CREATE OR REPLACE FUNCTION sched_resume(in_key int4, in_worker_id int4, in_slots int4, in_tasks int8[]) RETURNS int4
LANGUAGE plpgsql AS $$
DECLARE
    released int4;
    kept     int4;
BEGIN
    PERFORM worker_id FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    UPDATE task SET worker_id = -1, state = 1, started_at = NULL
        WHERE p_key = in_key AND worker_id = in_worker_id AND state IN (1, 2) AND task_id <> ALL (in_tasks);
    GET DIAGNOSTICS released = ROW_COUNT;
    PERFORM task_id FROM task WHERE p_key = in_key AND worker_id = in_worker_id AND state IN (1, 2);
    GET DIAGNOSTICS kept = ROW_COUNT;
    UPDATE worker SET slots = in_slots, capacity = greatest(in_slots - kept, 0), last_seen = now()
        WHERE p_key = in_key AND worker_id = in_worker_id;
    RETURN released;
END
$$;

-- A worker leaves: its unfinished tasks become pending again. Returns how many.
CREATE OR REPLACE FUNCTION sched_leave(in_key int4, in_worker_id int4) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    released int4;
BEGIN
    PERFORM worker_id FROM worker WHERE p_key = in_key AND worker_id = in_worker_id FOR UPDATE;
    released := sched_release(in_key, in_worker_id);
    DELETE FROM worker WHERE p_key = in_key AND worker_id = in_worker_id;
    RETURN released;
END
$$;
