-- What each role reads. No role but the administrators writes a table directly.

DO $$
BEGIN
    IF to_regrole('dbos_message_views') IS NULL THEN
        CREATE ROLE dbos_message_views;
    END IF;
END $$;

-- The views' owner is subject to the policies even when an administrator reads them, so each table
-- has a second policy. The statements are spelt out, because the kernel would run a loop again from
-- its start for each table that it must lock.

ALTER TABLE mq.shard ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.shard;
DROP POLICY IF EXISTS administrators ON mq.shard;
CREATE POLICY reads ON mq.shard FOR SELECT USING (mq.allows(current_user::text, grants, 'see'));
CREATE POLICY administrators ON mq.shard FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.topic ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.topic;
DROP POLICY IF EXISTS administrators ON mq.topic;
CREATE POLICY reads ON mq.topic FOR SELECT USING (mq.allows(current_user::text, grants, 'see'));
CREATE POLICY administrators ON mq.topic FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.message ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.message;
DROP POLICY IF EXISTS administrators ON mq.message;
CREATE POLICY reads ON mq.message FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.shard o WHERE o.home = message.home AND o.shard = message.shard
            AND mq.allows(current_user::text, o.grants, 'peek')));
CREATE POLICY administrators ON mq.message FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.dead_letter ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.dead_letter;
DROP POLICY IF EXISTS administrators ON mq.dead_letter;
CREATE POLICY reads ON mq.dead_letter FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.shard o WHERE o.home = dead_letter.home AND o.shard = dead_letter.shard
            AND mq.allows(current_user::text, o.grants, 'peek')));
CREATE POLICY administrators ON mq.dead_letter FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.publication ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.publication;
DROP POLICY IF EXISTS administrators ON mq.publication;
CREATE POLICY reads ON mq.publication FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.topic o WHERE o.home = publication.home AND o.topic = publication.topic
            AND mq.allows(current_user::text, o.grants, 'peek')));
CREATE POLICY administrators ON mq.publication FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

ALTER TABLE mq.topic_cursor ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON mq.topic_cursor;
DROP POLICY IF EXISTS administrators ON mq.topic_cursor;
CREATE POLICY reads ON mq.topic_cursor FOR SELECT USING (
    EXISTS (SELECT 1 FROM mq.topic o WHERE o.home = topic_cursor.home AND o.topic = topic_cursor.topic));
CREATE POLICY administrators ON mq.topic_cursor FOR SELECT TO dbos_message_views
    USING (NOT row_security_active('mq.shard'));

GRANT SELECT ON mq.shard, mq.topic, mq.message, mq.dead_letter, mq.publication, mq.topic_cursor
    TO PUBLIC;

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

-- The procedures follow in this transaction. Compiling each with all that it calls would take most
-- of the installation's time.
SET LOCAL check_function_bodies = off;
