-- The copies of the service's procedures, and the checks that the gates make. Only the tables' owner
-- runs these, under a gate's search path.

-- Copies each procedure that entry_points.sql redirects, unless it is redirected already. The
-- copies call each other directly.
CREATE OR REPLACE FUNCTION mq_core.copy_procedures() RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    names text[] := ARRAY['create_queue', 'configure', 'drop_queue', 'send_at', 'receive_at', 'await_shard',
                          'status_at', 'ack_at', 'change_lease', 'sweep', 'purge_at', 'redrive_at', 'create_topic',
                          'create_sharded_topic', 'drop_topic', 'publish_at', 'maintain_at', 'subscribe', 'replay',
                          'open_request', 'request_topic_at', 'reply_at', 'await_reply_at', 'set_packed'];
    found_definitions text[];
    definition        text;
BEGIN
    found_definitions := ARRAY(
        SELECT pg_get_functiondef(p.oid) FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
        WHERE n.nspname = 'mq' AND p.proname::text = ANY (names) AND p.prosrc !~ 'mq_(gate|core)\.');
    FOREACH definition IN ARRAY found_definitions LOOP
        EXECUTE regexp_replace(definition, 'mq\.(' || array_to_string(names, '|') || ')\(', 'mq_core.\1(', 'g');
    END LOOP;
END
$$;
SELECT mq_core.copy_procedures();

-- The role that a proof names. NULL if no queue has this home.
CREATE OR REPLACE FUNCTION mq_core.caller(in_home text, in_proof text) RETURNS text LANGUAGE plpgsql STABLE AS $$
DECLARE
    caller   text := substring(in_proof, 65);
    expected text;
BEGIN
    SELECT mq.sign(secret, caller) INTO expected FROM mq_core.secret WHERE home = in_home;
    IF NOT FOUND OR in_proof IS NULL THEN
        RETURN NULL;
    -- The time of a comparison of hashes says nothing about the expected proof.
    ELSIF md5(expected) <> md5(in_proof) THEN
        RAISE EXCEPTION 'permission denied: the proof of the role is wrong' USING ERRCODE = '42501',
            HINT = 'call the procedures of the schema mq';
    END IF;
    RETURN caller;
END
$$;

-- As mq.allows, and true for a superuser and for a member of the tables' owner.
CREATE OR REPLACE FUNCTION mq_core.allows(in_role text, in_grants text[], in_right text) RETURNS bool
LANGUAGE sql STABLE AS $$
    SELECT in_role IS NOT NULL
           AND (pg_has_role(in_role::name, current_user, 'USAGE') OR mq.allows(in_role, in_grants, in_right))
$$;

-- The grants of something that a role has just created.
CREATE OR REPLACE FUNCTION mq_core.owned_by(in_role text) RETURNS text[] LANGUAGE plpgsql STABLE AS $$
BEGIN
    IF in_role IS NULL THEN
        RAISE EXCEPTION 'permission denied: the proof of the role is missing' USING ERRCODE = '42501';
    END IF;
    RETURN array_remove(ARRAY[mq.grant_to('own', in_role)], NULL);
END
$$;

CREATE OR REPLACE FUNCTION mq_core.deny(in_kind text, in_name text, in_role text, in_right text) RETURNS void
LANGUAGE plpgsql STABLE AS $$
BEGIN
    RAISE EXCEPTION 'permission denied for % %: role % %', in_kind, in_name, in_role,
        CASE in_right WHEN 'own' THEN 'is not its owner' WHEN 'see' THEN 'has no right to it' ELSE 'may not ' || in_right END
        USING ERRCODE = '42501', HINT = format('its owner gives rights with `dbos %s share`', in_kind);
END
$$;

-- Raises an error unless the shard exists, and the proof's role has in_right to it.
CREATE OR REPLACE FUNCTION mq_core.require(in_home text, in_proof text, in_shard text, in_right text) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    caller text := mq_core.caller(in_home, in_proof);
    s      record;
BEGIN
    SELECT queue, grants INTO s FROM mq.shard WHERE home = in_home AND shard = in_shard;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_shard);
    ELSIF NOT mq_core.allows(caller, s.grants, in_right) THEN
        PERFORM mq_core.deny('queue', s.queue, caller, in_right);
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION mq_core.require_receipt(in_home text, in_proof text, in_receipt text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    IF mq.receipt_id(in_receipt) IS NULL THEN
        RAISE EXCEPTION '"%" is not a receipt', left(in_receipt, 300) USING ERRCODE = '22023';
    END IF;
    PERFORM mq_core.require(in_home, in_proof, split_part(in_receipt, '@', 1), 'receive');
END
$$;

-- As mq_core.require, for a topic. With in_create, a missing topic is created for the proof's role,
-- and the result is true.
CREATE OR REPLACE FUNCTION mq_core.require_topic(in_home text, in_proof text, in_topic text, in_right text,
                                                 in_create bool) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    caller text := mq_core.caller(in_home, in_proof);
    held   text[];
BEGIN
    IF (in_home = 'sub' OR starts_with(in_home, 'sub#')) IS NOT TRUE THEN
        RAISE EXCEPTION 'the home of a topic is sub, or sub#N for its shard N' USING ERRCODE = '22023';
    ELSIF in_create THEN
        IF mq.open_topic(in_home, in_topic) THEN
            UPDATE mq.topic SET grants = mq_core.owned_by(caller) WHERE home = in_home AND topic = in_topic;
            RETURN true;
        END IF;
    END IF;
    SELECT grants INTO held FROM mq.topic WHERE home = in_home AND topic = in_topic;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such topic: %', left(in_topic, 200) USING ERRCODE = 'P0002',
            HINT = '`dbos topic list` shows the topics';
    ELSIF NOT mq_core.allows(caller, held, in_right) THEN
        PERFORM mq_core.deny('topic', in_topic, caller, in_right);
    END IF;
    RETURN false;
END
$$;

-- True if a subscription gets a topic's messages: its owner must have the right to receive them.
CREATE OR REPLACE FUNCTION mq_core.is_fed(in_home text, in_shard text, in_topic text) RETURNS bool
LANGUAGE plpgsql STABLE AS $$
DECLARE
    owner text;
    held  text[];
BEGIN
    SELECT g INTO owner FROM mq.shard s, unnest(s.grants) g
        WHERE s.home = in_home AND s.shard = in_shard AND starts_with(g, 'own:');
    IF owner IS NULL THEN
        RETURN true;
    ELSIF owner IS DISTINCT FROM mq.grant_to('own', mq.grantee(owner)) THEN
        RETURN false;
    END IF;
    SELECT grants INTO held FROM mq.topic WHERE home = in_home AND topic = in_topic;
    RETURN mq_core.allows(mq.grantee(owner), held, 'receive');
END
$$;

CREATE OR REPLACE FUNCTION mq.is_fed(in_home text, in_shard text, in_topic text) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN mq_core.is_fed(in_home, in_shard, in_topic);
END
$$;

-- NULL if no queue has this home.
CREATE OR REPLACE FUNCTION mq.proof(in_home text) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT proof FROM mq.proofs WHERE home = in_home
$$;
