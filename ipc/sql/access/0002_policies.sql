-- What each role reads. No role but the administrators writes a table directly.

DO $$
DECLARE
    t record;
BEGIN
    IF to_regrole('dbos_message_views') IS NULL THEN
        CREATE ROLE dbos_message_views;
    END IF;
    FOR t IN SELECT * FROM (VALUES
        ('mq.shard', $t$mq.allows(current_user::text, grants, 'see')$t$),
        ('mq.topic', $t$mq.allows(current_user::text, grants, 'see')$t$),
        ('mq.message', $t$EXISTS (SELECT 1 FROM mq.shard s WHERE s.home = message.home AND s.shard = message.shard
                                  AND mq.allows(current_user::text, s.grants, 'peek'))$t$),
        ('mq.dead_letter', $t$EXISTS (SELECT 1 FROM mq.shard s WHERE s.home = dead_letter.home
                                      AND s.shard = dead_letter.shard AND mq.allows(current_user::text, s.grants, 'peek'))$t$),
        ('mq.publication', $t$EXISTS (SELECT 1 FROM mq.topic t WHERE t.home = publication.home
                                      AND t.topic = publication.topic AND mq.allows(current_user::text, t.grants, 'peek'))$t$),
        ('mq.topic_cursor', $t$EXISTS (SELECT 1 FROM mq.topic t WHERE t.home = topic_cursor.home
                                       AND t.topic = topic_cursor.topic)$t$)) v (name, test)
    LOOP
        EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', t.name);
        EXECUTE format('DROP POLICY IF EXISTS reads ON %s', t.name);
        EXECUTE format('DROP POLICY IF EXISTS administrators ON %s', t.name);
        EXECUTE format('CREATE POLICY reads ON %s FOR SELECT USING (%s)', t.name, t.test);
        -- The views' owner is subject to the policies even when an administrator reads them.
        EXECUTE format('CREATE POLICY administrators ON %s FOR SELECT TO dbos_message_views
                        USING (NOT row_security_active(%L))', t.name, 'mq.shard');
        EXECUTE format('GRANT SELECT ON %s TO PUBLIC', t.name);
    END LOOP;
END $$;

ALTER TABLE mq.dedup ENABLE ROW LEVEL SECURITY;
ALTER TABLE mq.pending_reply ENABLE ROW LEVEL SECURITY;
ALTER TABLE mq.stream ENABLE ROW LEVEL SECURITY;

CREATE OR REPLACE VIEW mq.shares AS
SELECT o.kind, o.name, mq.grantee(g) AS role, split_part(g, ':', 1) AS privilege,
       coalesce(g = mq.grant_to(split_part(g, ':', 1), mq.grantee(g)), false) AS is_valid
FROM (SELECT 'queue' AS kind, queue AS name, grants FROM mq.shard WHERE number = 0
      UNION ALL SELECT 'topic', topic, grants FROM mq.topic) o, unnest(o.grants) g;

-- A view reads with its owner's rights. This owner has none of its own, so the policies apply.
ALTER VIEW mq.messages OWNER TO dbos_message_views;
ALTER VIEW mq.dead_letters OWNER TO dbos_message_views;
ALTER VIEW mq.shards OWNER TO dbos_message_views;
ALTER VIEW mq.queues OWNER TO dbos_message_views;
ALTER VIEW mq.publications OWNER TO dbos_message_views;
ALTER VIEW mq.topics OWNER TO dbos_message_views;
ALTER VIEW mq.subscriptions OWNER TO dbos_message_views;
ALTER VIEW mq.shares OWNER TO dbos_message_views;

GRANT USAGE ON SCHEMA mq, mq_gate TO PUBLIC;
GRANT SELECT ON mq.messages, mq.dead_letters, mq.shards, mq.queues, mq.publications, mq.topics, mq.subscriptions,
                mq.shares, mq.proofs TO PUBLIC;
