-- The comments on the access rules of queues and topics. The manual's tables of columns show this text.

COMMENT ON VIEW mq.shares IS 'One row per queue or topic, role and right.';
COMMENT ON COLUMN mq.shares.kind IS '`queue` or `topic`.';
COMMENT ON COLUMN mq.shares.name IS 'Its name.';
COMMENT ON COLUMN mq.shares.role IS 'The role.';
COMMENT ON COLUMN mq.shares.privilege IS '`send`, `peek`, `receive` or `own`.';
COMMENT ON COLUMN mq.shares.is_valid IS
    'False once the role is dropped or renamed, or has another oid.';

-- The columns that the rules add to the service's tables.

COMMENT ON COLUMN mq.shard.grants IS
    'With the access rules: the rights to it, each as `RIGHT:OID:NAME`.';

COMMENT ON COLUMN mq.topic.grants IS
    'With the access rules: the rights to it, each as `RIGHT:OID:NAME`.';

COMMENT ON COLUMN mq.pending_reply.grants IS
    'With the access rules: the rights to it, each as `RIGHT:OID:NAME`.';
COMMENT ON COLUMN mq.pending_reply.topic IS
    'With the access rules: the topic of the request, or NULL.';

-- Procedures.
COMMENT ON FUNCTION mq.share(text, text, text[]) IS 'Sets a role''s rights to a queue or a group.';
COMMENT ON FUNCTION mq.share_topic(text, text, text[]) IS 'Sets a role''s rights to a topic.';
COMMENT ON FUNCTION mq.unshare(text, text) IS
    'Takes a role''s rights to a queue or a group away. An owner stays the owner.';
COMMENT ON FUNCTION mq.unshare_topic(text, text) IS
    'Takes a role''s rights to a topic away. An owner stays the owner.';
COMMENT ON FUNCTION mq.rebind_roles() IS
    'Gives each right to the role that now has its name, after a dump is loaded.';
