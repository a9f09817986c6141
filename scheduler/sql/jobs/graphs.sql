-- The tasks of a graph, at its submission.

-- Replaces each task that has "array" by one task NAME[INDEX] for each index. A task that runs after the
-- array runs after all of them.
CREATE OR REPLACE FUNCTION sched.expand_arrays(in_tasks jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    size record;
BEGIN
    PERFORM sched.require(jsonb_typeof(t -> 'array') = 'array' AND t -> 'array' <> '[]',
        'the array of a task is a list of [first, last, stride], such as [[1, 8, 1]]')
    FROM jsonb_array_elements(in_tasks) t WHERE t ? 'array';
    IF NOT FOUND THEN
        RETURN in_tasks;
    END IF;
    PERFORM sched.require((r ->> 0)::int8 BETWEEN 0 AND (r ->> 1)::int8 AND coalesce((r ->> 2)::int8, 1) >= 1,
        'the ranges of an array must ascend and not overlap, as in 1-10,15,20-30:2')
    FROM jsonb_array_elements(in_tasks) t CROSS JOIN LATERAL jsonb_array_elements(t -> 'array') r;
    -- The limits of sched.add_graph, before the copies take the memory.
    WITH task AS (
        SELECT t ->> 'name' AS name, t -> 'after' AS after, octet_length(t::text) AS bytes,
               coalesce((SELECT sum(((r ->> 1)::int8 - (r ->> 0)::int8) / coalesce((r ->> 2)::int8, 1) + 1::numeric)
                         FROM jsonb_array_elements(t -> 'array') r), 1) AS copies
        FROM jsonb_array_elements(in_tasks) t
    )
    SELECT sum(t.copies) AS tasks, sum(t.copies * t.bytes) AS bytes,
           (SELECT coalesce(sum(x.copies * b.copies), 0) FROM task x
            CROSS JOIN LATERAL jsonb_array_elements_text(x.after) a JOIN task b ON b.name = a) AS edges
    INTO size FROM task t;
    PERFORM sched.require(size.tasks <= 2000, 'a graph has from 1 to 2000 tasks, with those of its arrays');
    PERFORM sched.require(size.bytes <= 8388608, 'the tasks of a graph, with those of its arrays, have at most 8 MiB');
    PERFORM sched.require(size.edges <= 10000, 'a graph has at most 10000 dependencies, with those of its arrays');
    RETURN (
        WITH task AS (
            SELECT e.n, e.spec, e.spec ->> 'name' AS family, x.index,
                   (e.spec ->> 'name') || coalesce('[' || x.index || ']', '') AS name
            FROM jsonb_array_elements(in_tasks) WITH ORDINALITY AS e (spec, n) LEFT JOIN LATERAL (
                SELECT i AS index FROM jsonb_array_elements(e.spec -> 'array') r CROSS JOIN LATERAL
                    generate_series((r ->> 0)::int8, (r ->> 1)::int8, coalesce((r ->> 2)::int8, 1)) i) x ON true
        ), link AS (
            SELECT e.n, jsonb_agg(coalesce(b.name, a)) AS after
            FROM jsonb_array_elements(in_tasks) WITH ORDINALITY AS e (spec, n)
            CROSS JOIN LATERAL jsonb_array_elements_text(e.spec -> 'after') a
            LEFT JOIN task b ON b.family = a GROUP BY e.n
        )
        SELECT jsonb_agg((t.spec - 'array') || jsonb_strip_nulls(
                   jsonb_build_object('name', t.name, 'after', l.after, 'array_index', t.index)) ORDER BY t.n, t.index)
        FROM task t LEFT JOIN link l ON l.n = t.n);
END
$$;

-- Adds the tasks of a graph, and returns their number. A task may name only earlier tasks in
-- "after", which rules out cycles. in_defaults holds the options that a task does not set.
CREATE OR REPLACE FUNCTION sched.add_graph(
    in_pool int4, in_job_id int8, in_tasks jsonb, in_defaults jsonb)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    t     record;
    wrong text;
    tasks int8 := jsonb_array_length(in_tasks);
BEGIN
    PERFORM sched.require(tasks BETWEEN 1 AND 2000, 'a graph has from 1 to 2000 tasks');
    -- Each task stores its own copy of the defaults, perhaps while the pool is locked.
    PERFORM sched.require(octet_length(in_defaults::text) * tasks <= 8388608,
        'the defaults of a graph, times its number of tasks, have at most 8 MiB');
    PERFORM sched.require(coalesce(sum(jsonb_array_length(e -> 'after')), 0) <= 10000,
        'a graph has at most 10000 dependencies'),
        sched.require(count(DISTINCT nullif(e ->> 'name', '')) = tasks,
        'each task of a graph needs a name of its own')
    FROM jsonb_array_elements(in_tasks) e;
    FOR t IN SELECT e.spec, (e.n - 1)::int4 AS step
             FROM jsonb_array_elements(in_tasks) WITH ORDINALITY AS e (spec, n)
    LOOP
        PERFORM sched.add_step(in_pool, in_job_id, t.step, t.spec ->> 'name',
            in_defaults || (t.spec - 'name' - 'after') || jsonb_build_object('env',
                coalesce(in_defaults -> 'env', '{}') || coalesce(t.spec -> 'env', '{}')),
            false);
        INSERT INTO sched.task (pool, job_id, task_index, first_index, step, blockers)
        VALUES (in_pool, in_job_id, t.step, t.step, t.step,
                (SELECT count(DISTINCT a) FROM jsonb_array_elements_text(t.spec -> 'after') a));
    END LOOP;
    WITH node AS (
        SELECT e.spec ->> 'name' AS name, e.spec -> 'after' AS after, e.n - 1 AS task_index
        FROM jsonb_array_elements(in_tasks) WITH ORDINALITY AS e (spec, n)
    ), link AS (
        SELECT DISTINCT n.name, n.task_index, a AS after, p.task_index AS before
        FROM node n CROSS JOIN LATERAL jsonb_array_elements_text(n.after) a
        LEFT JOIN node p ON p.name = a
    ), added AS (
        INSERT INTO sched.edge (pool, job_id, task_index, next_index)
        SELECT in_pool, in_job_id, l.before, l.task_index FROM link l WHERE l.before IS NOT NULL
    )
    SELECT min(format('task "%s" runs after "%s", which is not an earlier task of the graph',
                      l.name, l.after))
    INTO wrong FROM link l WHERE l.before IS NULL OR l.before >= l.task_index;
    PERFORM sched.require(wrong IS NULL, wrong);
    RETURN tasks;
END
$$;
