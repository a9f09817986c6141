-- Where data came from and where it went: closures over the accesses.

-- A breadth-first search of a graph whose edges have times. Element n of each array describes edge n.
--
-- The search starts with the edges that are `seeds`. An edge follows one that has arrived at its source
-- no later than it leaves. Each edge is returned once.
CREATE OR REPLACE FUNCTION provenance.walk(sources text[], targets text[], leaves int8[], arrives int8[], seeds bool[],
                                           max_depth int4)
RETURNS TABLE (edge int8, depth int4) LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    frontier int8[] := ARRAY(SELECT s.n FROM unnest(seeds) WITH ORDINALITY s (is_seed, n) WHERE s.is_seed);
    visited  int8[] := '{}';
BEGIN
    IF (max_depth BETWEEN 1 AND 1000) IS NOT TRUE THEN
        RAISE EXCEPTION 'the depth must be from 1 to 1000' USING ERRCODE = '22023';
    END IF;
    FOR level IN 1 .. max_depth LOOP
        RETURN QUERY SELECT f, level FROM unnest(frontier) f;
        EXIT WHEN cardinality(frontier) = 0 OR level = max_depth;
        visited := visited || frontier;
        frontier := ARRAY(
            WITH arrival AS MATERIALIZED (
                SELECT e.node, min(e.at) AS at FROM unnest(targets, arrives) WITH ORDINALITY e (node, at, n)
                WHERE e.n IN (SELECT unnest(frontier)) GROUP BY e.node
            )
            SELECT e.n FROM unnest(sources, leaves) WITH ORDINALITY e (node, at, n) JOIN arrival a USING (node)
            WHERE e.at >= a.at AND e.n NOT IN (SELECT unnest(visited)));
    END LOOP;
END
$$;

-- The accesses that a search from a subject reaches, as edges in the direction of the data.
--
-- A write depends on its actor's reads of the last `within`. If that is NULL, it depends on all earlier
-- reads of a job, and on those of the last `usual` of another actor. A NULL `usual` sets no limit.
-- The search backwards is the same with the edges and the time reversed.
CREATE OR REPLACE FUNCTION provenance.trace(subject text, forwards bool, within interval, usual interval, since timestamptz,
                                            max_depth int4, goal text DEFAULT NULL)
RETURNS TABLE (depth int4, source text, target text, at timestamptz, kind text, identity text, container text,
               is_goal bool) LANGUAGE plpgsql STABLE AS $$
DECLARE
    starts text[] := provenance.aliases(subject, since);
    goals  text[] := CASE WHEN goal IS NULL THEN '{}' ELSE provenance.aliases(goal, since) END;
BEGIN
    IF within < interval '0' OR within > interval '1000 years' THEN
        RAISE EXCEPTION 'the window must be from 0 to 1000 years, not %', within USING ERRCODE = '22023';
    ELSIF (max_depth BETWEEN 1 AND 1000) IS NOT TRUE THEN
        RAISE EXCEPTION 'the depth must be from 1 to 1000' USING ERRCODE = '22023';
    END IF;
    RETURN QUERY
        WITH edge AS MATERIALIZED (
            SELECT DISTINCT * FROM dbos_provenance_trace(
                starts, goals, forwards, since, (1000000 * extract(epoch FROM coalesce(within, interval '1000 years')))::int8,
                (1000000 * extract(epoch FROM coalesce(within, usual, interval '1000 years')))::int8, max_depth)
        ), reached AS (
            -- One row stands for its table, and one actor for all.
            SELECT CASE WHEN (e.action = 'read') = forwards THEN 'user:' WHEN starts_with(e.identity, 'inode:') THEN 'inode:'
                        ELSE coalesce(e.container, e.object) END AS node, min(e.at) AS at
            FROM edge e WHERE e.action <> 'delete' OR NOT forwards GROUP BY 1
        )
        SELECT e.depth, CASE WHEN e.action = 'read' THEN coalesce(f.node, e.object) ELSE e.actor END,
               CASE WHEN e.action = 'read' THEN e.actor ELSE coalesce(f.node, e.object) END, e.at, e.action, e.identity,
               e.container, e.is_goal
        FROM edge e LEFT JOIN provenance.shown_names(
            ARRAY(SELECT DISTINCT o.identity FROM edge o WHERE starts_with(o.identity, 'inode:')), since) f
            ON f.identity = e.identity
        UNION ALL
        -- This part adds no row. A path to the goal is an answer, whatever else is missing.
        SELECT NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL
        FROM (SELECT coalesce(array_agg(r.node), '{}') AS nodes, coalesce(array_agg(r.at), '{}') AS times FROM reached r) a
        WHERE CASE WHEN EXISTS (SELECT 1 FROM edge e WHERE e.is_goal AND e.action <> 'delete') THEN false
                   ELSE NOT provenance.require_complete(subject, forwards, since, a.nodes, a.times) END;
END
$$;

-- What may hold data of a node. `at` is the first time at which the data could take an edge.
CREATE OR REPLACE FUNCTION provenance.downstream(node text, within interval DEFAULT NULL, since timestamptz DEFAULT '-infinity',
                                                 max_depth int4 DEFAULT 64)
RETURNS TABLE (depth int4, source text, target text, at timestamptz, kind text) LANGUAGE sql STABLE AS $$
    SELECT min(t.depth), t.source, t.target, min(t.at), t.kind
    FROM provenance.trace(node, true, within, interval '5 seconds', since, max_depth) t
    GROUP BY t.source, t.target, t.kind ORDER BY 1, 4, 2, 3
$$;

-- Where the data of a node may have come from. `at` is the last time at which it could take an edge.
CREATE OR REPLACE FUNCTION provenance.upstream(node text, within interval DEFAULT NULL, since timestamptz DEFAULT '-infinity',
                                               max_depth int4 DEFAULT 64)
RETURNS TABLE (depth int4, source text, target text, at timestamptz, kind text) LANGUAGE sql STABLE AS $$
    SELECT min(t.depth), t.source, t.target, max(t.at), t.kind
    FROM provenance.trace(node, false, within, interval '5 seconds', since, max_depth) t
    GROUP BY t.source, t.target, t.kind ORDER BY 1, 4, 2, 3
$$;

-- The edges of provenance.leak, from the last to the first.
CREATE OR REPLACE FUNCTION provenance.path_back(origin text, destination text, within interval, since timestamptz,
                                                max_depth int4)
RETURNS TABLE (depth int4, source text, target text, at timestamptz, kind text) LANGUAGE plpgsql STABLE AS $$
DECLARE
    r        record;
    held     text;  -- the identity of the last edge's object
    is_found bool := false;
    deepest  int4;
BEGIN
    PERFORM provenance.node(destination);
    -- The first goal comes first. The levels before it follow backwards, each with its latest edge first.
    FOR r IN WITH reached AS MATERIALIZED (
                 SELECT * FROM provenance.trace(origin, true, within, NULL, since, max_depth, destination) t
                 WHERE t.kind <> 'delete'
             ), goal AS MATERIALIZED (
                 SELECT * FROM reached t WHERE t.is_goal ORDER BY t.depth, t.at LIMIT 1
             )
             SELECT * FROM goal
             UNION ALL
             SELECT * FROM reached t WHERE t.depth < coalesce((SELECT g.depth FROM goal g), max_depth + 1)
             ORDER BY 1 DESC, 4 DESC LOOP
        deepest := coalesce(deepest, r.depth);
        IF is_found THEN
            CONTINUE WHEN r.depth <> depth - 1 OR r.at > at OR r.target <> source OR (kind = 'read' AND r.identity <> held);
        ELSE
            EXIT WHEN NOT r.is_goal;
        END IF;
        is_found := true;
        SELECT r.depth, r.source, r.target, r.at, r.kind, r.identity INTO depth, source, target, at, kind, held;
        RETURN NEXT;
    END LOOP;
    IF NOT is_found AND deepest = max_depth THEN
        RAISE EXCEPTION 'there is no path of up to % edges, but there may be a longer one', max_depth USING ERRCODE = '54000',
            HINT = 'raise the limit, with the argument max_depth or with --depth';
    END IF;
END
$$;

-- A shortest path on which data of one node could have reached another, or no row.
CREATE OR REPLACE FUNCTION provenance.leak(origin text, destination text, within interval DEFAULT NULL,
                                           since timestamptz DEFAULT '-infinity', max_depth int4 DEFAULT 64)
RETURNS TABLE (depth int4, source text, target text, at timestamptz, kind text) LANGUAGE sql STABLE AS $$
    SELECT * FROM provenance.path_back(origin, destination, within, since, max_depth) ORDER BY 1
$$;

-- The files, messages and rows from which a node may stem, and whether provenance.data_right lets a
-- holder use each.
CREATE OR REPLACE FUNCTION provenance.check_rights(node text, holder text, within interval DEFAULT NULL,
                                                   since timestamptz DEFAULT '-infinity', max_depth int4 DEFAULT 64)
RETURNS TABLE (ancestor text, depth int4, is_allowed bool) LANGUAGE sql STABLE AS $$
    WITH granted AS MATERIALIZED (SELECT r.object FROM provenance.data_right r WHERE r.holder = $2)
    SELECT t.source, min(t.depth),
           bool_and(t.source IN (SELECT object FROM granted) OR coalesce(t.container IN (SELECT object FROM granted), false))
    FROM provenance.trace(node, false, within, interval '5 seconds', since, max_depth) t
    WHERE t.kind = 'read' GROUP BY t.source ORDER BY 2, 1
$$;
