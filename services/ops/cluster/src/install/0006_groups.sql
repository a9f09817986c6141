-- A durable group whose unread messages take half of a topic's limits, or are older than its retention.
-- The share is estimated from the offsets, because counting would read every message.
CREATE OR REPLACE FUNCTION dbos_problem.lagging_groups()
RETURNS TABLE (kind text, subject text, cause text, fix text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY
    SELECT DISTINCT ON (g.name) 'group_behind'::text AS kind, g.name,
           CASE WHEN g.share >= 0.5
                THEN format('the group %s holds back about %s %% of the limit of topic %s, which refuses publishers when it is full',
                            g.name, round(100 * g.share), g.topic)
                ELSE format('the group %s holds back messages that are older than the retention of topic %s', g.name, g.topic) END,
           format('start its subscriber, or run `dbos topic unsubscribe %s`', dbos_problem.word(g.name))
    FROM (SELECT substring(s.queue, 5) AS name, c.topic, c.home, c.shard,
                 (newest.id - unread.id + 1)::float8 / (newest.id - oldest.id + 1)
                     * greatest(t.messages::float8 / t.max_messages, t.bytes::float8 / t.max_bytes) AS share,
                 unread.sent_at + t.retention_s * interval '1 second' < now() AS is_overdue
          FROM mq.topic_cursor c
          JOIN mq.shard s ON s.home = c.home AND s.shard = c.shard AND s.idle_s IS NULL
          JOIN mq.topic t ON t.home = c.home AND t.topic = c.topic
          CROSS JOIN LATERAL (SELECT p.id, p.sent_at FROM mq.publication p
                              WHERE p.home = c.home AND p.topic = c.topic AND p.id >= c.next_offset ORDER BY p.id LIMIT 1) unread
          CROSS JOIN LATERAL (SELECT p.id FROM mq.publication p WHERE p.home = c.home AND p.topic = c.topic
                              ORDER BY p.id LIMIT 1) oldest
          CROSS JOIN LATERAL (SELECT p.id FROM mq.publication p WHERE p.home = c.home AND p.topic = c.topic
                              ORDER BY p.id DESC LIMIT 1) newest
          WHERE c.next_offset IS NOT NULL) g
    WHERE (g.share >= 0.5 OR g.is_overdue) AND mq.is_fed(g.home, g.shard, g.topic) ORDER BY g.name, g.share DESC;
END
$$;

CREATE OR REPLACE VIEW dbos_problem.groups AS SELECT * FROM dbos_problem.lagging_groups();
