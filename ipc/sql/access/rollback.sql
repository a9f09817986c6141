-- The kernel calls these in a rollback, over the rows of the earlier time. The other procedures are
-- those of that time too, so they call none.
--
-- A role keeps the rights that it had then and has now. What was removed since comes back to its
-- owner alone. What has another owner now goes to the administrators: that role may only have used
-- the name again, and must not get the earlier messages.

CREATE OR REPLACE FUNCTION mq.shard_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    o    record;
    kept text[];
BEGIN
    FOR o IN SELECT e.home, e.shard, e.grants, l.grants AS later, l.home IS NULL AS is_removed,
                    e.number = 0 AS is_listed
             FROM jsonb_to_recordset(in_earlier) AS e (home text, shard text, number int4, grants text[])
             LEFT JOIN jsonb_to_recordset(in_later) AS l (home text, shard text, grants text[])
                 ON l.home = e.home AND l.shard = e.shard
             WHERE e.grants IS NOT NULL AND e.grants IS DISTINCT FROM l.grants ORDER BY e.shard
    LOOP
        kept := ARRAY(
            SELECT g FROM (SELECT unnest(o.grants) UNION SELECT unnest(o.later)) a (g),
                LATERAL (SELECT substring(g, strpos(g, ':')) AS role) r,
                LATERAL (SELECT ARRAY[g, 'own' || r.role, replace(split_part(g, ':', 1), 'peek', 'receive') || r.role]
                         AS implying) i
            WHERE i.implying && o.grants AND (i.implying && o.later OR o.is_removed AND starts_with(g, 'own:'))
            ORDER BY g);
        UPDATE mq.shard x SET grants = kept WHERE x.home = o.home AND x.shard = o.shard;
        RETURN QUERY
        SELECT 'queue', o.shard, format('%s does not get %s back',
                                        regexp_replace(g, '^[^:]*:[^:]*:', ''), split_part(g, ':', 1))
        FROM unnest(o.grants) g WHERE o.is_listed AND g <> ALL (kept);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION mq.topic_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    o    record;
    kept text[];
BEGIN
    FOR o IN SELECT e.home, e.topic, e.grants, l.grants AS later, l.home IS NULL AS is_removed,
                    e.home = 'sub' AS is_listed
             FROM jsonb_to_recordset(in_earlier) AS e (home text, topic text, grants text[])
             LEFT JOIN jsonb_to_recordset(in_later) AS l (home text, topic text, grants text[])
                 ON l.home = e.home AND l.topic = e.topic
             WHERE e.grants IS NOT NULL AND e.grants IS DISTINCT FROM l.grants ORDER BY e.topic
    LOOP
        kept := ARRAY(
            SELECT g FROM (SELECT unnest(o.grants) UNION SELECT unnest(o.later)) a (g),
                LATERAL (SELECT substring(g, strpos(g, ':')) AS role) r,
                LATERAL (SELECT ARRAY[g, 'own' || r.role, replace(split_part(g, ':', 1), 'peek', 'receive') || r.role]
                         AS implying) i
            WHERE i.implying && o.grants AND (i.implying && o.later OR o.is_removed AND starts_with(g, 'own:'))
            ORDER BY g);
        UPDATE mq.topic x SET grants = kept WHERE x.home = o.home AND x.topic = o.topic;
        RETURN QUERY
        SELECT 'topic', o.topic, format('%s does not get %s back',
                                        regexp_replace(g, '^[^:]*:[^:]*:', ''), split_part(g, ':', 1))
        FROM unnest(o.grants) g WHERE o.is_listed AND g <> ALL (kept);
    END LOOP;
END
$$;
