-- The rules for ranges of messages, and for topics with several shards.

ALTER TABLE mq.message_range ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.message_range;
DROP POLICY IF EXISTS administrators ON mq.message_range;
CREATE POLICY reads ON mq.message_range FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.shard o WHERE o.home = message_range.home AND o.shard = message_range.shard
            AND mq.allows(current_user::text, o.grants, 'peek')));
CREATE POLICY administrators ON mq.message_range FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.topic_shard ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.topic_shard;
DROP POLICY IF EXISTS administrators ON mq.topic_shard;
CREATE POLICY reads ON mq.topic_shard FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.topic o WHERE o.home = topic_shard.home AND o.topic = topic_shard.topic));
CREATE POLICY administrators ON mq.topic_shard FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER VIEW mq.packed_messages OWNER TO dbos_message_views;
GRANT SELECT ON mq.message_range, mq.topic_shard, mq.packed_messages TO PUBLIC;

-- The home of a topic's shard keeps its secret when a subscription is removed.
CREATE OR REPLACE TRIGGER forget_home AFTER DELETE ON mq.shard
    FOR EACH ROW WHEN (OLD.home = OLD.shard AND OLD.home <> 'sub') EXECUTE FUNCTION mq_core.forget_home();
INSERT INTO mq_core.secret (home) SELECT home FROM mq.stream ON CONFLICT DO NOTHING;

CREATE OR REPLACE VIEW mq.shares AS
SELECT o.kind, o.name, mq.grantee(g) AS role, split_part(g, ':', 1) AS privilege,
       coalesce(g = mq.grant_to(split_part(g, ':', 1), mq.grantee(g)), false) AS is_valid
FROM (SELECT 'queue' AS kind, queue AS name, grants FROM mq.shard WHERE number = 0
      UNION ALL SELECT 'topic', topic, grants FROM mq.topic WHERE home = 'sub') o, unnest(o.grants) g;

-- The rules no longer replace these procedures.
DROP FUNCTION IF EXISTS mq_gate.await_at(text, text, float8);
DROP FUNCTION IF EXISTS mq_core.await_at(text, float8);
DROP FUNCTION IF EXISTS mq_core.store(text, text, int8, text, int4, timestamptz, timestamptz, timestamptz, text, jsonb, bytea);
