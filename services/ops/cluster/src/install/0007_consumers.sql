-- The fix names the command `rm-consumer`.
CREATE OR REPLACE FUNCTION dbos_problem.lagging_consumers()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT 'consumer_behind', c.consumer,
           format('the consumer %s holds back %s %% of provenance_bytes_max', c.consumer, max(c.held_percent)),
           format('start it, or run `dbos provenance rm-consumer %s`', dbos_problem.word(c.consumer))
    FROM dbos.provenance_consumers c WHERE c.held_percent >= 50 GROUP BY c.consumer;
END
$$;
