-- The benchmark's questions, written for PostgreSQL and its indexes. They cover only what the generated
-- events need: no deletions, no renames, and no permissions. The kernel's own functions would be far
-- slower here, because they derive all accesses for each question.

CREATE MATERIALIZED VIEW file AS
SELECT DISTINCT ON (identity) identity, provenance.file_node(user_name, parent, name) AS node
FROM names ORDER BY identity, named_at DESC;

CREATE FUNCTION shown(object text) RETURNS TABLE (node text) LANGUAGE sql STABLE PARALLEL SAFE AS $$
    SELECT coalesce((SELECT f.node FROM file f WHERE f.identity = object), object)
$$;

CREATE VIEW provenance.writers AS
SELECT coalesce(f.node, w.object) AS object, w.block, w.writes, w.actors[1] AS first_writer, w.first_at,
       w.actors[w.writes] AS last_writer, w.last_at
FROM (SELECT object, block, count(*) AS writes, array_agg(actor) AS actors, min(at) AS first_at, max(at) AS last_at
      FROM (SELECT object, block, actor, at FROM accesses WHERE action = 'write' ORDER BY 1, 2, at, transaction_id) a
      GROUP BY object, block) w
     LEFT JOIN file f ON f.identity = w.object;

CREATE FUNCTION provenance.conversations()
RETURNS TABLE (sender text, receiver text, messages int8, first_at timestamptz, last_at timestamptz)
LANGUAGE sql STABLE PARALLEL SAFE AS $$
    SELECT d.sender, d.receiver, count(DISTINCT d.object), min(d.at), max(d.at) FROM (
        SELECT DISTINCT ON (r.at, r.transaction_id, r.object) r.at, w.actor AS sender, r.actor AS receiver, r.object
        FROM accesses r JOIN accesses w ON w.identity = r.identity AND w.at <= r.at
        WHERE r.action = 'read' AND r.identity LIKE 'message:%' AND w.action = 'write' AND w.identity LIKE 'message:%'
        ORDER BY r.at, r.transaction_id, r.object, w.at DESC
    ) d GROUP BY 1, 2 ORDER BY 1, 2
$$;

CREATE TYPE arrival AS (node text, depth int4, at timestamptz);

-- Each level starts from the nodes that were reached earlier than before, and reads only the attempts
-- that this adds.
CREATE FUNCTION provenance.reachable(suspect text) RETURNS SETOF arrival LANGUAGE plpgsql STABLE AS $$
DECLARE
    frontier arrival[] := ARRAY[(suspect, 0, '-infinity')::arrival];
    reached  arrival[] := '{}';
    next     arrival[];
BEGIN
    FOR level IN 1 .. 64 LOOP
        next := ARRAY(
            WITH best AS (SELECT node, min(at) AS at FROM unnest(reached) GROUP BY node),
            span AS (SELECT substr(node, 6) AS name, node LIKE 'host:%' AS is_host, f.at, coalesce(b.at, 'infinity') AS until
                     FROM unnest(frontier) f LEFT JOIN best b USING (node)),
            step (node, at) AS (
                SELECT 'user:' || a.user_name, min(a.started_at)
                FROM span s JOIN sched.worker w ON w.host = s.name JOIN attempts a USING (pool, worker_id)
                WHERE s.is_host AND a.finished_at >= s.at AND a.finished_at < s.until GROUP BY a.user_name
                UNION ALL
                SELECT 'host:' || w.host, min(a.started_at)
                FROM span s JOIN attempts a ON a.user_name = s.name JOIN sched.worker w USING (pool, worker_id)
                WHERE NOT s.is_host AND a.finished_at >= s.at AND a.finished_at < s.until GROUP BY w.host)
            SELECT (node, level, s.at)::arrival FROM step s LEFT JOIN best b USING (node)
            WHERE s.at < coalesce(b.at, 'infinity'));
        reached := reached || frontier;
        frontier := next;
        EXIT WHEN cardinality(frontier) = 0;
    END LOOP;
    RETURN QUERY SELECT node, min(depth), min(at) FROM unnest(reached || frontier) WHERE node <> suspect
                 GROUP BY node ORDER BY 2, 1;
END
$$;

CREATE TYPE edge AS (at timestamptz, transaction_id int8, actor text, action text, identity text, container text);

-- A breadth-first search from a file, with one index scan for each arrival.
CREATE FUNCTION trace(start text, forwards bool, usual interval, max_depth int4, goal text DEFAULT NULL)
RETURNS TABLE (depth int4, at timestamptz, transaction_id int8, actor text, action text, identity text, container text)
LANGUAGE plpgsql STABLE SET plan_cache_mode = force_custom_plan SET max_parallel_workers_per_gather = 0 AS $$
DECLARE
    frontier edge[] := ARRAY(SELECT (CASE WHEN forwards THEN '-infinity' ELSE 'infinity' END, -1, '', '', f.identity, '')::edge
                             FROM file f WHERE f.node = start);
    -- The visited edges of this level's action, and of the other one.
    visited  edge[] := '{}';
    others   edge[] := '{}';
BEGIN
    FOR level IN 1 .. max_depth LOOP
        frontier := ARRAY(SELECT n::edge FROM (
            SELECT a.* FROM unnest(frontier) f, LATERAL (
                SELECT a.at, a.transaction_id, a.actor, a.action, a.identity, a.container
                FROM accesses a, LATERAL (SELECT CASE WHEN f.actor LIKE 'job:%' THEN '1000 years' ELSE usual END) w (span)
                WHERE a.action = CASE WHEN (level % 2 = 1) = forwards THEN 'read' ELSE 'write' END
                  AND CASE WHEN forwards THEN a.at >= f.at ELSE a.at <= f.at END
                  AND CASE WHEN level % 2 = 1 THEN a.identity = f.identity AND a.transaction_id <> f.transaction_id
                           WHEN forwards THEN a.actor = f.actor AND a.at <= f.at + w.span
                           ELSE a.actor = f.actor AND a.at >= f.at - w.span END
                OFFSET 0) a
            EXCEPT SELECT * FROM unnest(visited)) n);
        RETURN QUERY SELECT level, f.* FROM unnest(frontier) f;
        EXIT WHEN cardinality(frontier) = 0;
        EXIT WHEN goal IS NOT NULL AND level % 2 = 0 AND goal IN (SELECT f.identity FROM unnest(frontier) f);
        SELECT others, visited || frontier INTO visited, others;
    END LOOP;
END
$$;

CREATE TYPE flow AS (depth int4, source text, target text, at timestamptz, kind text);

CREATE FUNCTION flows(start text, forwards bool, max_depth int4) RETURNS SETOF flow LANGUAGE sql STABLE AS $$
    SELECT min(t.depth), CASE t.action WHEN 'read' THEN s.node ELSE t.actor END,
           CASE t.action WHEN 'read' THEN t.actor ELSE s.node END,
           CASE WHEN forwards THEN min(t.at) ELSE max(t.at) END, t.action
    FROM trace(start, forwards, '5 seconds', max_depth) t, shown(t.identity) s GROUP BY 2, 3, 5 ORDER BY 1, 4, 2, 3
$$;

CREATE FUNCTION provenance.downstream(node text, max_depth int4) RETURNS SETOF flow LANGUAGE sql STABLE AS $$
    SELECT * FROM flows(node, true, max_depth)
$$;

CREATE FUNCTION provenance.upstream(node text, max_depth int4) RETURNS SETOF flow LANGUAGE sql STABLE AS $$
    SELECT * FROM flows(node, false, max_depth)
$$;

CREATE FUNCTION provenance.changes(node text, after timestamptz)
RETURNS TABLE (at timestamptz, transaction_id int8, actor text, kind text, table_name text, key text, old_row text,
               new_row text) LANGUAGE sql STABLE AS $$
    SELECT at, transaction_id, actor, kind, table_name, key, old_row, new_row FROM events
    WHERE table_name = 'public.' || substr(node, 7) AND kind <> 'read' AND at > after ORDER BY at, partition_id, position
$$;

CREATE FUNCTION provenance.leak(origin text, destination text, usual interval) RETURNS SETOF flow
LANGUAGE sql STABLE AS $$
    WITH RECURSIVE goal AS (SELECT identity FROM file WHERE node = destination),
    reached AS MATERIALIZED (SELECT * FROM trace(origin, true, usual, 64, (TABLE goal))),
    path AS (
        (SELECT * FROM reached WHERE action = 'write' AND identity = (TABLE goal) ORDER BY at LIMIT 1)
        UNION ALL
        SELECT r.* FROM path p, LATERAL (
            SELECT * FROM reached r WHERE r.depth = p.depth - 1 AND r.at <= p.at
               AND CASE p.action WHEN 'read' THEN r.identity = p.identity ELSE r.actor = p.actor END
            ORDER BY r.at DESC, r.identity DESC LIMIT 1) r)
    SELECT p.depth, CASE p.action WHEN 'read' THEN s.node ELSE p.actor END,
           CASE p.action WHEN 'read' THEN p.actor ELSE s.node END, p.at, p.action
    FROM path p, shown(p.identity) s ORDER BY 1
$$;

CREATE FUNCTION provenance.default_score() RETURNS TABLE (object text, score float8)
LANGUAGE sql STABLE PARALLEL SAFE AS $$
    SELECT coalesce(f.node, c.object), c.recent / (1 + (c.reads - c.recent) / greatest(1, c.hours - 1)) FROM (
        SELECT object, count(*) AS reads, count(*) FILTER (WHERE at > (SELECT now() - interval '1 hour')) AS recent,
               date_part('epoch', now() - min(at)) / 3600 AS hours
        FROM (SELECT DISTINCT object, actor, date_bin('1 second', at, 'epoch') AS at FROM accesses WHERE action = 'read') r
        GROUP BY object
    ) c LEFT JOIN file f ON f.identity = c.object
$$;

CREATE VIEW provenance.score AS SELECT object, score FROM provenance.default_score();

CREATE FUNCTION provenance.ranking(top int4) RETURNS TABLE (rank int8, object text, score float8)
LANGUAGE sql STABLE PARALLEL SAFE AS $$
    SELECT rank() OVER (ORDER BY score DESC), * FROM (TABLE provenance.score ORDER BY score DESC, object LIMIT top) s
$$;

CREATE FUNCTION provenance.check_rights(start text, who text) RETURNS TABLE (ancestor text, depth int4, is_allowed bool)
LANGUAGE sql STABLE AS $$
    WITH granted AS (SELECT object FROM provenance.data_right WHERE holder = who)
    SELECT coalesce(f.node, t.identity), t.depth,
           (coalesce(f.node, t.identity) IN (TABLE granted) OR t.container IN (TABLE granted)) IS TRUE
    FROM (SELECT identity, container, min(depth) AS depth FROM trace(start, false, '5 seconds', 64)
          WHERE action = 'read' GROUP BY 1, 2) t LEFT JOIN file f USING (identity) ORDER BY 2, 1
$$;

CREATE FUNCTION provenance.made_by(node text) RETURNS TABLE (depth int4, actor text, pipeline text, at timestamptz)
LANGUAGE sql STABLE AS $$
    SELECT min(t.depth), t.actor, j.name, max(t.at)
    FROM trace(node, false, '5 seconds', 64) t LEFT JOIN jobs j ON 'job:' || j.pool::text || '/' || j.job_id::text = t.actor
    WHERE t.action = 'write' AND t.actor LIKE 'job:%' GROUP BY t.actor, j.name ORDER BY 1, 2
$$;
