-- Switching policies.
--
-- A call by name would need EXECUTE, which takes a procedure off the kernel's single-partition
-- path. sched.call_policy is therefore generated, with one branch per policy in use.

CREATE OR REPLACE FUNCTION sched.link_policies() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    EXECUTE format($body$
        CREATE OR REPLACE FUNCTION sched.call_policy(in_pool int4, in_now timestamptz, in_name text)
        RETURNS TABLE (job_id int8, task_index int8, estimate_s float8, backfill_rank float8,
                       placement text, shard int4)
        LANGUAGE plpgsql AS $generated$
        BEGIN
            %s
            RAISE EXCEPTION 'the policy %% was not chosen with sched.use_policy', in_name;
        END
        $generated$
    $body$, (
        SELECT string_agg(format(
            'IF in_name = %L THEN RETURN QUERY SELECT * FROM sched.%I(in_pool, in_now); RETURN; END IF;',
            n.name, 'policy_' || n.name), E'\n' ORDER BY n.name)
        FROM (SELECT p.policy AS name FROM sched.pool p UNION SELECT 'fair_share') n
        WHERE n.name IN (SELECT sched.policies())));
END
$$;

-- The names of all policies: the functions sched.policy_NAME.
CREATE OR REPLACE FUNCTION sched.policies() RETURNS SETOF text LANGUAGE sql AS $$
    SELECT DISTINCT substr(p.proname::text, 8) AS name FROM pg_proc p
    JOIN pg_namespace n ON n.oid = p.pronamespace
    WHERE n.nspname = 'sched' AND p.proname::text ~ '^policy_[a-z0-9_]+$' ORDER BY 1
$$;

-- Makes sched.policy_NAME the pool's policy, after one trial call.
CREATE OR REPLACE FUNCTION sched.use_policy(in_pool int4, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    chosen text := replace(in_name, '-', '_');
BEGIN
    PERFORM sched.require(chosen IN (SELECT sched.policies()), format(
        'there is no policy "%s"; the policies are %s', in_name,
        (SELECT string_agg(p, ', ' ORDER BY p) FROM sched.policies() p)));
    -- Two switches at once would each generate the function without the other's branch.
    INSERT INTO sched.policy_switch (id, switched_at) VALUES (0, now())
    ON CONFLICT (id) DO UPDATE SET switched_at = now();
    PERFORM sched.lock_pool(in_pool);
    UPDATE sched.pool p SET policy = chosen, policy_error = NULL WHERE p.pool = in_pool;
    IF chosen = 'learned' THEN
        INSERT INTO sched.model (pool) VALUES (in_pool) ON CONFLICT DO NOTHING;
    END IF;
    PERFORM sched.link_policies();
    PERFORM count(*) FROM sched.call_policy(in_pool, clock_timestamp(), chosen);
END
$$;

-- An existing function stays. Workers update sched.pool twice a second, so a serializable
-- installation that read the table would never commit.
SELECT sched.link_policies() WHERE to_regproc('sched.call_policy') IS NULL;
