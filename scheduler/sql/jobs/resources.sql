-- Arithmetic on resources. Named resources are a JSON object of counts; a need of NULL is none.
-- A need of 0 takes nothing, and limits a gang to one member for each worker.

-- in_have plus in_factor times in_amounts.
CREATE OR REPLACE FUNCTION sched.add_resources(in_have jsonb, in_amounts jsonb, in_factor int8)
RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF in_amounts IS NULL THEN
        RETURN in_have;
    END IF;
    RETURN in_have || coalesce((
        SELECT jsonb_object_agg(
            a.key, coalesce((in_have ->> a.key)::int8, 0) + in_factor * a.value::int8)
        FROM jsonb_each_text(in_amounts) a WHERE a.value <> '0'), '{}');
END
$$;

-- How many tasks with the given needs fit into the given room, up to the size of the largest gang.
CREATE OR REPLACE FUNCTION sched.slots(
    in_cpus int4, in_memory int8, in_resources jsonb,
    in_need_cpus int4, in_need_memory int8, in_need_resources jsonb)
RETURNS int8 LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    named int8;
BEGIN
    IF in_need_resources IS NOT NULL THEN
        SELECT min(coalesce(coalesce((in_resources ->> n.key)::int8, 0) / nullif(n.value::int8, 0), 1))
        INTO named FROM jsonb_each_text(in_need_resources) n;
    END IF;
    RETURN greatest(0, least(
        in_cpus / nullif(in_need_cpus, 0), in_memory / nullif(in_need_memory, 0), named, 256));
END
$$;

-- Checks named resources from a user. Returns them without zeros, or NULL if none is left.
CREATE OR REPLACE FUNCTION sched.check_resources(in_resources jsonb)
RETURNS jsonb LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    IF in_resources IS NULL THEN
        RETURN NULL;
    END IF;
    PERFORM sched.require(jsonb_typeof(in_resources) = 'object',
        'resources must be an object, such as {"gpu": 1}');
    PERFORM sched.require(r.value ~ '^[0-9]{1,15}$' AND r.key ~ '^[A-Za-z][A-Za-z0-9_.-]{0,62}$',
        format('the resource %s needs a plain name and a whole number, such as gpu=1', r.key))
    FROM jsonb_each_text(in_resources) r;
    PERFORM sched.require(NOT in_resources ?| ARRAY['cpus', 'memory', 'quarantine'],
        'cpus, memory and quarantine are not names for resources');
    RETURN (SELECT jsonb_object_agg(r.key, r.value::int8) FROM jsonb_each_text(in_resources) r
            WHERE r.value::int8 > 0);
END
$$;

-- Why the pool's ready workers could not run such tasks even if they ran only their services.
-- NULL: they could.
CREATE OR REPLACE FUNCTION sched.misfit(
    in_pool int4, in_now timestamptz, in_members int4, in_cpus int4, in_memory int8,
    in_resources jsonb, in_labels text[])
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    room    int8 := 0;
    bare    int8 := 0;
    w       record;
    replica record;
    most    record;
    lacking text;
BEGIN
    FOR w IN SELECT x.worker_id, x.cpus, x.memory, x.resources FROM sched.worker x
             WHERE x.pool = in_pool AND x.state = 'ready' AND x.lease_until >= in_now
               AND (in_labels IS NULL OR x.labels @> in_labels)
    LOOP
        bare := bare + sched.slots(w.cpus, w.memory, w.resources, in_cpus, in_memory, in_resources);
        FOR replica IN SELECT r.cpus, r.memory, r.resources FROM sched.running r
                       WHERE r.pool = in_pool AND r.worker_id = w.worker_id AND r.is_service
        LOOP
            w.cpus := w.cpus - replica.cpus;
            w.memory := w.memory - replica.memory;
            w.resources := sched.add_resources(w.resources, replica.resources, -1);
        END LOOP;
        room := room + sched.slots(w.cpus, w.memory, w.resources, in_cpus, in_memory, in_resources);
        IF room >= in_members THEN
            RETURN NULL;
        END IF;
    END LOOP;
    SELECT max(x.cpus) AS cpus, max(x.memory) AS memory, count(*) AS workers,
           bool_or(in_labels IS NULL OR x.labels @> in_labels) AS labelled
    INTO most FROM sched.worker x
    WHERE x.pool = in_pool AND x.state = 'ready' AND x.lease_until >= in_now;
    SELECT string_agg(n.key || '=' || n.value, ', ') INTO lacking
    FROM jsonb_each_text(in_resources) n
    WHERE n.value <> '0' AND NOT EXISTS (
        SELECT 1 FROM sched.worker x
        WHERE x.pool = in_pool AND x.state = 'ready' AND x.lease_until >= in_now
          AND (x.resources ->> n.key)::int8 >= n.value::int8);
    RETURN CASE
        WHEN bare < in_members AND in_members <= bare + (
            SELECT sum(sched.slots(x.cpus, x.memory, x.resources, in_cpus, in_memory, in_resources)) FROM sched.worker x
            WHERE x.pool = in_pool AND x.state = 'draining' AND x.lease_until >= in_now
              AND (in_labels IS NULL OR x.labels @> in_labels))
            THEN 'the workers that fit are draining'
        WHEN most.workers = 0 THEN CASE WHEN EXISTS (
            SELECT 1 FROM sched.worker x WHERE x.pool = in_pool AND x.state = 'draining' AND x.lease_until >= in_now)
            THEN 'all workers are draining' ELSE 'no worker is running' END
        WHEN bare >= in_members THEN 'services hold the cpus, memory or resources that it needs'
        WHEN NOT most.labelled
            THEN 'no worker has the labels ' || array_to_string(in_labels, ', ')
        WHEN most.cpus < in_cpus
            THEN format('no worker has %s cpus; the largest has %s', in_cpus, most.cpus)
        WHEN most.memory < in_memory
            THEN format('no worker has %s of memory; the largest has %s',
                        pg_size_pretty(in_memory), pg_size_pretty(most.memory))
        WHEN lacking IS NOT NULL THEN 'no worker has the resource ' || lacking
        WHEN room > 0
            THEN format('the gang has %s members, but the workers hold only %s', in_members, room)
        ELSE 'no single worker has all of the cpus, memory, resources and labels'
    END;
END
$$;
