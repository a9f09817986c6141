-- The services' checks of dbos.problems. Each view calls a function, so that it does not depend on
-- the services' tables, which migrations alter and users may drop.
CREATE SCHEMA IF NOT EXISTS dbos_problem;

-- A name as one word of a shell command.
CREATE OR REPLACE FUNCTION dbos_problem.word(name text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN name ~ '^[A-Za-z0-9_.:-]+$' THEN name
                ELSE '''' || replace(name, '''', '''"''"''') || '''' END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.crashing_services()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT ON (r.pool, r.name) 'service_crashing', r.pool || '/' || r.name,
           format('the service %s keeps ending; last cause: %s', r.name, e.last_end),
           format('read `dbos service logs %s --pool %s`, and correct it with `dbos service update`',
                  dbos_problem.word(r.name), r.pool)
    FROM sched.replica r JOIN sched.task t ON t.pool = r.pool AND t.job_id = r.job_id
    CROSS JOIN LATERAL (
        SELECT count(*) AS ends,
               (array_agg(concat_ws(' ', a.cause, coalesce(a.signal, a.exit_code)) ORDER BY a.attempt DESC))[1] AS last_end
        FROM sched.attempt a
        WHERE a.pool = t.pool AND a.job_id = t.job_id AND a.task_index = t.task_index
          AND a.attempt >= t.attempts - 3 AND a.finished_at > now() - interval '5 minutes'
          AND a.cause NOT IN ('preempted', 'requeued', 'returned', 'worker_lost', 'worker_stopped')) e
    WHERE e.ends >= 3 ORDER BY r.pool, r.name;
END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.dead_letters()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT 'dead_letters', s.queue, format('the queue %s has dead letters: %s', s.queue, sum(s.dead)),
           format('read `dbos queue peek %1$s --dead`, then run `dbos queue redrive %1$s`', dbos_problem.word(s.queue))
    FROM mq.shard s WHERE s.dead > 0 GROUP BY s.queue;
END
$$;

CREATE OR REPLACE FUNCTION dbos_problem.lagging_consumers()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT 'consumer_behind', c.consumer,
           format('the consumer %s holds back %s %% of provenance_bytes_max', c.consumer, max(c.held_percent)),
           format('start it, or run `dbos provenance drop-consumer %s`', dbos_problem.word(c.consumer))
    FROM dbos.provenance_consumers c WHERE c.held_percent >= 50 GROUP BY c.consumer;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.services AS SELECT * FROM dbos_problem.crashing_services();
CREATE OR REPLACE VIEW dbos_problem.queues AS SELECT * FROM dbos_problem.dead_letters();
CREATE OR REPLACE VIEW dbos_problem.consumers AS SELECT * FROM dbos_problem.lagging_consumers();
