-- Request and reply. A request is a message whose header `reply-to` has a token.

-- Registers a request, and returns its headers.
CREATE OR REPLACE FUNCTION mq.open_request(in_home text, in_headers jsonb, in_timeout_s float8)
RETURNS jsonb LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t    timestamptz := clock_timestamp();
    name text := in_home || '@' || gen_random_uuid()::text;
    old  text;
BEGIN
    PERFORM mq.check_range('the timeout in seconds', coalesce(in_timeout_s, 0), 0.001, 86400);
    -- Each request removes up to two that nobody waits for.
    FOR old IN SELECT token FROM mq.pending_reply WHERE home = in_home AND expires_at <= mq.after(t, -60)
               ORDER BY expires_at LIMIT 2 FOR UPDATE SKIP LOCKED LOOP
        DELETE FROM mq.pending_reply WHERE home = in_home AND token = old;
    END LOOP;
    INSERT INTO mq.pending_reply (home, token, expires_at) VALUES (in_home, name, mq.after(t, in_timeout_s));
    RETURN coalesce(in_headers, '{}') || jsonb_build_object('reply-to', name);
END
$$;

-- Sends a request to a queue, and returns the token for mq.await_reply. The message expires with the timeout.
CREATE OR REPLACE FUNCTION mq.request(in_queue text, in_payload bytea, in_timeout_s float8, in_headers jsonb DEFAULT NULL,
                                      in_key text DEFAULT NULL) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    headers jsonb := mq.open_request(in_queue, in_headers, in_timeout_s);
BEGIN
    PERFORM mq.send(in_queue, in_payload, headers, in_key, NULL, NULL, in_timeout_s);
    RETURN headers ->> 'reply-to';
END
$$;

CREATE OR REPLACE FUNCTION mq.request_topic_at(in_home text, in_topic text, in_payload bytea, in_timeout_s float8,
                                               in_headers jsonb, in_key text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    headers jsonb := mq.open_request(in_home, in_headers, in_timeout_s);
BEGIN
    PERFORM mq.publish_at(in_home, in_topic, ARRAY[in_payload], headers, in_key, NULL);
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND topic = in_topic LIMIT 1;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no subscription matches topic %', in_topic USING ERRCODE = 'P0002',
            HINT = 'start a responder with `dbos topic subscribe TOPIC -- COMMAND`';
    END IF;
    RETURN headers ->> 'reply-to';
END
$$;

-- As mq.request, for a topic. The first reply counts.
CREATE OR REPLACE FUNCTION mq.request_topic(in_topic text, in_payload bytea, in_timeout_s float8,
                                            in_headers jsonb DEFAULT NULL, in_key text DEFAULT NULL)
RETURNS text LANGUAGE sql AS $$
    SELECT mq.request_topic_at('sub', in_topic, in_payload, in_timeout_s, in_headers, in_key)
$$;

CREATE OR REPLACE FUNCTION mq.reply_at(in_home text, in_token text, in_payload bytea, in_error text)
RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    PERFORM mq.batch_bytes(ARRAY[in_payload], NULL, NULL, NULL);
    UPDATE mq.pending_reply SET payload = in_payload, error = left(in_error, 1000)
        WHERE home = in_home AND token = in_token AND payload IS NULL
          AND coalesce(expires_at > clock_timestamp(), false);
    RETURN FOUND;
END
$$;

-- Returns false if the request has timed out or has a reply already.
CREATE OR REPLACE FUNCTION mq.reply(in_token text, in_payload bytea, in_error text DEFAULT NULL)
RETURNS bool LANGUAGE sql AS $$
    SELECT mq.reply_at(mq.home(in_token), in_token, in_payload, in_error)
$$;

CREATE OR REPLACE FUNCTION mq.await_reply_at(in_home text, in_token text, in_wait_s float8)
RETURNS TABLE (payload bytea, error text) LANGUAGE plpgsql SET enable_seqscan = off AS $$
BEGIN
    LOOP
        RETURN QUERY DELETE FROM mq.pending_reply r WHERE r.home = in_home AND r.token = in_token AND r.payload IS NOT NULL
            RETURNING r.payload, r.error;
        EXIT WHEN FOUND OR wait_for_change(in_wait_s) IS NOT TRUE;
    END LOOP;
END
$$;

-- Takes the reply, or returns no row if none has come within in_wait_s seconds.
CREATE OR REPLACE FUNCTION mq.await_reply(in_token text, in_wait_s float8)
RETURNS TABLE (payload bytea, error text) LANGUAGE sql AS $$
    SELECT * FROM mq.await_reply_at(mq.home(in_token), in_token, in_wait_s)
$$;
