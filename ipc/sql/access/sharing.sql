-- Sharing queues, subscriptions and topics.

-- The grants after in_caller has set a role's rights. The right `own` stays until another role gets it.
CREATE OR REPLACE FUNCTION mq_core.regrant(in_caller text, in_grants text[], in_role text, in_rights text[])
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
    is_gift bool := 'own' = ANY (in_rights);
    grants  text[];
BEGIN
    IF (in_rights <@ ARRAY['send', 'receive', 'peek', 'own']) IS NOT TRUE THEN
        RAISE EXCEPTION 'the rights must be an array of send, receive, peek and own' USING ERRCODE = '22023';
    -- A subscription has its owner's rights to topics, so a gift could borrow those of any role.
    ELSIF is_gift AND NOT mq_core.allows(in_caller, NULL, 'own') THEN
        RAISE EXCEPTION 'permission denied: only an administrator changes an owner' USING ERRCODE = '42501';
    ELSIF is_gift AND in_role = 'public' THEN
        RAISE EXCEPTION 'public cannot be an owner' USING ERRCODE = '22023';
    ELSIF mq.grant_to('own', in_role) IS NULL AND (cardinality(in_rights) > 0 OR NOT EXISTS (
              SELECT 1 FROM unnest(in_grants) g WHERE mq.grantee(g) = in_role)) THEN
        RAISE EXCEPTION 'role "%" does not exist', in_role USING ERRCODE = '42704';
    END IF;
    grants := ARRAY(SELECT g FROM unnest(in_grants) g
                    WHERE CASE WHEN starts_with(g, 'own:') THEN NOT is_gift ELSE mq.grantee(g) <> in_role END
                    UNION SELECT mq.grant_to(r, in_role) FROM unnest(in_rights) r ORDER BY 1);
    IF cardinality(grants) > 100 THEN
        RAISE EXCEPTION 'a queue or a topic can have at most 100 grants' USING ERRCODE = '54000',
            HINT = 'share it with a role of which the others are members';
    END IF;
    RETURN grants;
END
$$;

-- Sets the rights of a role to a queue or to `sub:NAME`, in place of those that it had.
CREATE OR REPLACE FUNCTION mq_gate.share(in_proof text, in_queue text, in_role text, in_rights text[])
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    own  text := mq.home(in_queue);
    held text[];
    name text;
BEGIN
    PERFORM mq.lock_shard(own, in_queue);
    PERFORM mq_core.require(own, in_proof, in_queue, 'own');
    SELECT grants INTO held FROM mq.shard WHERE home = own AND shard = in_queue;
    held := mq_core.regrant(mq_core.caller(own, in_proof), held, in_role, in_rights);
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        own := mq.home(name);
        UPDATE mq.shard SET grants = held WHERE home = own AND shard = name;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION mq.share(in_queue text, in_role text, in_rights text[])
RETURNS void LANGUAGE sql AS $$
    SELECT mq_gate.share(mq.proof(mq.home(in_queue)), in_queue, in_role, in_rights)
$$;

CREATE OR REPLACE FUNCTION mq_gate.share_topic(in_proof text, in_topic text, in_role text, in_rights text[])
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    own text;
BEGIN
    PERFORM 1 FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    PERFORM mq_core.require_topic('sub', in_proof, in_topic, 'own', false);
    FOR own IN SELECT * FROM mq.homes_of(in_topic) LOOP
        UPDATE mq.topic SET grants = mq_core.regrant(mq_core.caller('sub', in_proof), grants, in_role, in_rights)
            WHERE home = own AND topic = in_topic;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION mq.share_topic(in_topic text, in_role text, in_rights text[])
RETURNS void LANGUAGE sql AS $$
    SELECT mq_gate.share_topic(mq.proof('sub'), in_topic, in_role, in_rights)
$$;

CREATE OR REPLACE FUNCTION mq.unshare(in_queue text, in_role text) RETURNS void LANGUAGE sql AS $$
    SELECT mq.share(in_queue, in_role, '{}')
$$;

CREATE OR REPLACE FUNCTION mq.unshare_topic(in_topic text, in_role text) RETURNS void LANGUAGE sql AS $$
    SELECT mq.share_topic(in_topic, in_role, '{}')
$$;

-- Gives each right to the role that has the stored name now. An administrator calls this after loading
-- a dump into another server, where the roles have other oids.
CREATE OR REPLACE FUNCTION mq.rebind_roles() RETURNS void LANGUAGE sql AS $$
    UPDATE mq.shard
        SET grants = ARRAY(SELECT coalesce(mq.grant_to(split_part(g, ':', 1), mq.grantee(g)), g) FROM unnest(grants) g);
    UPDATE mq.topic
        SET grants = ARRAY(SELECT coalesce(mq.grant_to(split_part(g, ':', 1), mq.grantee(g)), g) FROM unnest(grants) g)
$$;

REVOKE EXECUTE ON FUNCTION mq.rebind_roles() FROM PUBLIC;
REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA mq_core FROM PUBLIC;
