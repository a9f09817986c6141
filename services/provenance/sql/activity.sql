-- Questions about changes, conversations, machines and pipelines.
--
-- Those that read the scheduler's tables are PL/pgSQL, so that they load in a database without them.

-- The objects that the most transactions changed in a period.
CREATE OR REPLACE FUNCTION provenance.most_changed(since timestamptz DEFAULT '-infinity', until timestamptz DEFAULT 'infinity',
                                                   top int4 DEFAULT 10)
RETURNS TABLE (object text, changes int8, writers int8) LANGUAGE sql STABLE AS $$
    SELECT a.object, count(DISTINCT a.transaction_id), count(DISTINCT a.actor) FROM provenance.accesses_between(since, until) a
    WHERE a.action IN ('write', 'delete') GROUP BY a.object ORDER BY 2 DESC, 1 LIMIT top
$$;

-- Each delivery of a message, with its sender. Ids start again if a queue is created again, so the
-- sender is the last one before the delivery.
CREATE OR REPLACE FUNCTION provenance.deliveries(until timestamptz DEFAULT 'infinity')
RETURNS TABLE (at timestamptz, sender text, receiver text, message text) LANGUAGE sql STABLE AS $$
    WITH counted AS (
        SELECT a.*, count(*) FILTER (WHERE a.action = 'write') OVER (PARTITION BY a.identity ORDER BY a.at) AS sends
        FROM provenance.accesses_between('-infinity', until) a
        WHERE starts_with(a.container, 'queue:') AND a.action IN ('read', 'write')
    ), paired AS (
        SELECT c.*, max(c.actor) FILTER (WHERE c.action = 'write') OVER (PARTITION BY c.identity, c.sends) AS sent_by
        FROM counted c
    )
    SELECT p.at, p.sent_by, p.actor, p.object FROM paired p WHERE p.action = 'read' AND p.sent_by IS NOT NULL
$$;

-- Who received messages from whom in a period.
CREATE OR REPLACE FUNCTION provenance.conversations(since timestamptz DEFAULT '-infinity', until timestamptz DEFAULT 'infinity')
RETURNS TABLE (sender text, receiver text, messages int8, first_at timestamptz, last_at timestamptz) LANGUAGE sql STABLE AS $$
    SELECT d.sender, d.receiver, count(DISTINCT d.message), min(d.at), max(d.at) FROM provenance.deliveries(until) d
    WHERE d.at >= since GROUP BY d.sender, d.receiver ORDER BY 1, 2
$$;

-- The pairs that talked before a time, and in neither direction from then on.
CREATE OR REPLACE FUNCTION provenance.fell_silent(silent_since timestamptz, since timestamptz DEFAULT '-infinity')
RETURNS TABLE (one text, other text, last_at timestamptz) LANGUAGE sql STABLE AS $$
    SELECT least(c.sender, c.receiver), greatest(c.sender, c.receiver), max(c.last_at) FROM provenance.conversations(since) c
    GROUP BY 1, 2 HAVING max(c.last_at) < silent_since ORDER BY 1, 2
$$;

-- Whose tasks ran on which machine in a period. Events add the attempts that the scheduler has deleted.
CREATE OR REPLACE FUNCTION provenance.placements(since timestamptz DEFAULT '-infinity', until timestamptz DEFAULT 'infinity')
RETURNS TABLE (job text, task_index int8, attempt int4, user_name text, host text, started_at timestamptz,
               finished_at timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    WITH run AS (
        SELECT a.pool, a.job_id, a.task_index, a.attempt, a.user_name, a.worker_id, a.started_at, a.finished_at
        FROM sched.attempt a
        UNION ALL
        SELECT r.pool, r.job_id, r.task_index, r.attempt, j.user_name, r.worker_id, r.started_at, NULL
        FROM sched.running r JOIN sched.job j ON j.pool = r.pool AND j.job_id = r.job_id
        UNION ALL
        SELECT (e.key->>'pool')::int4, (e.key->>'job_id')::int8, (e.key->>'task_index')::int8, (e.key->>'attempt')::int4,
               e.old_row->>'user_name', (e.old_row->>'worker_id')::int4, (e.old_row->>'started_at')::timestamptz,
               (e.old_row->>'finished_at')::timestamptz
        FROM dbos_provenance_between(since, 'infinity') e
        WHERE e.database_name = current_database() AND e.table_name = 'sched.attempt' AND e.kind = 'delete'
    )
    SELECT DISTINCT 'job:' || r.pool || '/' || r.job_id, r.task_index, r.attempt, r.user_name,
           coalesce(w.host, 'worker ' || r.pool || '/' || r.worker_id), r.started_at, r.finished_at
    FROM run r LEFT JOIN sched.worker w ON w.pool = r.pool AND w.worker_id = r.worker_id
    WHERE r.started_at < until AND coalesce(r.finished_at, 'infinity') >= since;
END
$$;

-- What a suspect `host:NAME` or `user:NAME` can have reached. A machine reaches the users whose tasks
-- it runs, and a user reaches the machines that run its tasks.
CREATE OR REPLACE FUNCTION provenance.reachable(suspect text, since timestamptz DEFAULT '-infinity', max_depth int4 DEFAULT 64)
RETURNS TABLE (node text, depth int4, at timestamptz) LANGUAGE plpgsql STABLE AS $$
DECLARE
    g record;
BEGIN
    IF (suspect ~ '^(host|user):.') IS NOT TRUE THEN
        RAISE EXCEPTION '"%" names no machine or user', suspect USING ERRCODE = '22023', HINT = 'write host:NAME or user:NAME';
    END IF;
    SELECT array_agg(e.source) AS sources, array_agg(e.target) AS targets, array_agg(greatest(p.started_at, since)) AS times,
           array_agg((extract(epoch FROM coalesce(p.finished_at, now())) * 1000000)::int8) AS leaves,
           array_agg((extract(epoch FROM greatest(p.started_at, since)) * 1000000)::int8) AS arrives,
           array_agg(e.source = suspect) AS seeds INTO g
        FROM provenance.placements(since) p,
             LATERAL (VALUES ('host:' || p.host, 'user:' || p.user_name), ('user:' || p.user_name, 'host:' || p.host))
                 e (source, target);
    RETURN QUERY
        SELECT e.target, min(w.depth), min(e.at)
        FROM unnest(g.targets, g.times) WITH ORDINALITY e (target, at, n)
             JOIN provenance.walk(g.sources, g.targets, g.leaves, g.arrives, g.seeds, max_depth) w ON w.edge = e.n
        WHERE e.target <> suspect GROUP BY e.target ORDER BY 2, 1;
END
$$;

-- The objects with the highest values in the view provenance.score.
CREATE OR REPLACE FUNCTION provenance.ranking(top int4 DEFAULT 10)
RETURNS TABLE (rank int8, object text, score float8) LANGUAGE sql STABLE AS $$
    SELECT rank() OVER (ORDER BY s.score DESC NULLS LAST), s.object, s.score::float8 FROM provenance.score s
    ORDER BY 1, 2 LIMIT top
$$;

-- All jobs. Events add those that the scheduler has deleted.
CREATE OR REPLACE FUNCTION provenance.pipelines()
RETURNS TABLE (job text, name text, state text, finished_at timestamptz) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT 'job:' || j.pool || '/' || j.job_id, j.name, j.state, j.finished_at FROM sched.job j
    UNION
    SELECT 'job:' || (e.key->>'pool') || '/' || (e.key->>'job_id'), e.old_row->>'name', e.old_row->>'state',
           (e.old_row->>'finished_at')::timestamptz
    FROM dbos_provenance_between('-infinity', 'infinity') e
    WHERE e.database_name = current_database() AND e.table_name = 'sched.job' AND e.kind = 'delete';
END
$$;

-- True if a job of this name succeeded on a day of the session's time zone.
CREATE OR REPLACE FUNCTION provenance.finished(pipeline text, day date) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT EXISTS (SELECT 1 FROM provenance.pipelines() p
                   WHERE p.name = pipeline AND p.state = 'succeeded' AND p.finished_at::date = day)
$$;

-- The jobs and workflows that made a node (depth 1), and those that made their inputs.
CREATE OR REPLACE FUNCTION provenance.made_by(node text, since timestamptz DEFAULT '-infinity')
RETURNS TABLE (depth int4, actor text, pipeline text, at timestamptz) LANGUAGE sql STABLE AS $$
    SELECT min(u.depth), u.source, p.name, max(u.at)
    FROM provenance.upstream(node, NULL, since) u LEFT JOIN provenance.pipelines() p ON p.job = u.source
    WHERE u.kind = 'write' AND u.source ~ '^(job|workflow):' GROUP BY u.source, p.name ORDER BY 1, 2
$$;
