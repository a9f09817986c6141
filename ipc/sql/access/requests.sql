-- The gates of requests, in the form of queues.sql. A pending reply belongs to its requester.

CREATE OR REPLACE FUNCTION mq_gate.open_request(in_home text, in_proof text, in_headers jsonb, in_timeout_s float8)
RETURNS jsonb
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    headers jsonb;
    name    text;
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_home, 'send');
    headers := mq_core.open_request(in_home, in_headers, in_timeout_s);
    name := headers ->> 'reply-to';
    UPDATE mq.pending_reply SET grants = mq_core.owned_by(mq_core.caller(in_home, in_proof))
        WHERE home = in_home AND token = name;
    RETURN headers;
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.request_topic_at(in_home text, in_proof text, in_topic text, in_payload bytea,
                                                    in_timeout_s float8, in_headers jsonb, in_key text)
RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    name text;
BEGIN
    PERFORM mq_core.require_topic(in_home, in_proof, in_topic, 'send', true);
    name := mq_core.request_topic_at(in_home, in_topic, in_payload, in_timeout_s, in_headers, in_key);
    UPDATE mq.pending_reply SET grants = mq_core.owned_by(mq_core.caller(in_home, in_proof)), topic = in_topic
        WHERE home = in_home AND token = name;
    RETURN name;
END
$$;

-- A role replies if it may receive from the queue, or from a subscription that gets the topic.
CREATE OR REPLACE FUNCTION mq_gate.reply_at(in_home text, in_proof text, in_token text, in_payload bytea, in_error text)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    caller text := mq_core.caller(in_home, in_proof);
    asked  text;
BEGIN
    SELECT topic INTO asked FROM mq.pending_reply WHERE home = in_home AND token = in_token;
    IF NOT FOUND OR caller IS NULL THEN
        RETURN false;
    ELSIF asked IS NULL AND EXISTS (SELECT 1 FROM mq.shard WHERE home = in_home AND shard = in_home) THEN
        PERFORM mq_core.require(in_home, in_proof, in_home, 'receive');
    ELSIF NOT mq_core.allows(caller, NULL, 'own') AND NOT EXISTS (
        SELECT 1 FROM mq.topic_cursor c JOIN mq.shard s ON s.home = in_home AND s.shard = c.shard
        WHERE c.home = in_home AND c.topic = asked AND mq.allows(caller, s.grants, 'receive')
          AND mq_core.is_fed(in_home, c.shard, asked))
    THEN
        PERFORM mq_core.deny('topic', asked, caller, 'receive');
    END IF;
    RETURN mq_core.reply_at(in_home, in_token, in_payload, in_error);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.await_reply_at(in_home text, in_proof text, in_token text, in_wait_s float8)
RETURNS TABLE (payload bytea, error text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    caller text := mq_core.caller(in_home, in_proof);
    held   text[];
BEGIN
    SELECT r.grants INTO held FROM mq.pending_reply r WHERE r.home = in_home AND r.token = in_token;
    IF FOUND AND caller IS NULL THEN
        PERFORM mq.no_such_queue(in_home);
    ELSIF FOUND AND NOT mq_core.allows(caller, held, 'own') THEN
        RAISE EXCEPTION 'permission denied: another role has made this request' USING ERRCODE = '42501';
    END IF;
    RETURN QUERY SELECT * FROM mq_core.await_reply_at(in_home, in_token, in_wait_s);
END
$$;
