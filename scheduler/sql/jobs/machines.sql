-- Workers that share a machine. Each offers all of its cpus and memory, and a task needs room both
-- on a worker and in the machine's budget.
--
-- A machine that runs only services takes any one task or gang that its workers can hold. A gang
-- that is wider than the machine, or a task beside services, therefore runs alone instead of never.

-- What the tasks of a machine's workers leave of its cpus and memory. Either may be negative.
CREATE OR REPLACE FUNCTION sched.shared_room(
    in_pool int4, in_budget_id int4, OUT cpus int4, OUT memory int8)
LANGUAGE plpgsql STRICT AS $$
BEGIN
    SELECT max(w.cpus) - sum(w.cpus - w.free_cpus), max(w.memory) - sum(w.memory - w.free_memory)
    INTO cpus, memory FROM sched.worker w
    WHERE w.pool = in_pool AND w.budget_id = in_budget_id AND w.budget_id IS NOT NULL
      AND w.state IN ('ready', 'draining');
END
$$;

-- How many tasks with the given needs a machine may take now, up to the size of the largest gang.
-- in_gang_id is the gang whose members are being placed, if any.
CREATE OR REPLACE FUNCTION sched.shared_slots(
    in_pool int4, in_budget_id int4, in_cpus int4, in_memory int8, in_gang_id int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    room record;
BEGIN
    PERFORM 1 FROM sched.worker w
    WHERE w.pool = in_pool AND w.budget_id = in_budget_id AND w.budget_id IS NOT NULL
      AND w.tasks > 0 AND EXISTS (
          SELECT 1 FROM sched.running r WHERE r.pool = in_pool AND r.worker_id = w.worker_id
          AND NOT r.is_service AND r.job_id IS DISTINCT FROM in_gang_id)
    LIMIT 1;
    IF NOT FOUND THEN
        RETURN 256;
    END IF;
    SELECT * INTO room FROM sched.shared_room(in_pool, in_budget_id);
    RETURN sched.slots(room.cpus, room.memory, NULL, in_cpus, in_memory, NULL);
END
$$;

-- Returns the budget that a new worker of this machine shares, or NULL if it is the only one.
CREATE OR REPLACE FUNCTION sched.join_machine(in_pool int4, in_machine text)
RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    budget int4;
BEGIN
    SELECT min(coalesce(w.budget_id, w.worker_id)) INTO budget FROM sched.worker w
    WHERE w.pool = in_pool AND w.state IN ('ready', 'draining') AND w.machine = in_machine;
    UPDATE sched.worker w SET budget_id = budget
    WHERE w.pool = in_pool AND w.state IN ('ready', 'draining') AND w.machine = in_machine;
    RETURN budget;
END
$$;
