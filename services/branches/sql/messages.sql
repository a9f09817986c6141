-- Messages in a branch. Each substitute checks its arguments, and records the call for the merge.
-- A message has no id before that, so the substitutes return 0.

CREATE OR REPLACE FUNCTION dbos_branch.next_position(in_home text) RETURNS int8
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    RETURN 1 + coalesce((SELECT e.position FROM dbos_branch.effect e WHERE e.home = in_home
                         ORDER BY e.position DESC LIMIT 1), 0);
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.defer(
    in_home text, in_action text, in_target text, in_payloads bytea[], in_arguments jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO dbos_branch.effect (home, position, action, target, payloads, arguments)
    VALUES (in_home, dbos_branch.next_position(in_home), in_action, in_target, in_payloads,
            in_arguments);
END
$$;

-- Returns the queue of a shard. The merge checks the right again.
CREATE OR REPLACE FUNCTION dbos_branch.require_queue(in_home text, in_shard text, in_right text)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    name text;
BEGIN
    SELECT s.queue INTO name FROM mq.shard s WHERE s.home = in_home AND s.shard = in_shard;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_shard);
    ELSIF row_security_active('mq.shard') THEN
        PERFORM 1 FROM mq.shard s WHERE s.home = in_home AND s.shard = in_shard
            AND mq.allows(current_user::text, s.grants, in_right);
        IF NOT FOUND THEN
            RAISE EXCEPTION 'permission denied for queue %: role % may not %', name, current_user,
                in_right USING ERRCODE = '42501';
        END IF;
    END IF;
    RETURN name;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.send_at(in_home text, in_payloads bytea[], in_headers jsonb,
    in_key text, in_dedup_keys text[], in_delay_s float8, in_ttl_s float8)
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    PERFORM mq.check_range('the delay in seconds', in_delay_s, 0, 1e9);
    PERFORM mq.check_range('the time to live in seconds', in_ttl_s, 0.001, 1e9);
    PERFORM dbos_branch.defer(in_home, 'send', dbos_branch.require_queue(in_home, in_home, 'send'),
        in_payloads, jsonb_build_object('headers', in_headers, 'key', in_key,
            'dedup_keys', in_dedup_keys, 'delay_s', in_delay_s, 'ttl_s', in_ttl_s));
    RETURN QUERY SELECT 0::int8, false FROM generate_series(1, cardinality(in_payloads));
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.publish_at(in_home text, in_topic text, in_payloads bytea[],
    in_headers jsonb, in_key text, in_dedup_keys text[])
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    PERFORM mq.check_name('topic', in_topic);
    PERFORM dbos_branch.defer(in_home, 'publish', in_topic, in_payloads,
        jsonb_build_object('headers', in_headers, 'key', in_key, 'dedup_keys', in_dedup_keys));
    RETURN QUERY SELECT 0::int8, false FROM generate_series(1, cardinality(in_payloads));
END
$$;

-- Acknowledgements have the position 0, so they make room before anything is sent.
CREATE OR REPLACE FUNCTION dbos_branch.ack_at(in_home text, in_receipts text[], in_strict bool)
RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
    receipt text;
    refused text[] := '{}';
BEGIN
    PERFORM mq.check_range('the number of receipts', coalesce(cardinality(in_receipts), -1), 0, 1000);
    FOREACH receipt IN ARRAY in_receipts LOOP
        IF mq.receipt_id(receipt) IS NULL THEN
            RAISE EXCEPTION '"%" is not a receipt', left(receipt, 300) USING ERRCODE = '22023';
        END IF;
        INSERT INTO dbos_branch.effect (home, position, id, action, target)
        VALUES (in_home, 0, receipt, 'acknowledge',
                dbos_branch.require_queue(in_home, split_part(receipt, '@', 1), 'receive'))
        ON CONFLICT DO NOTHING;
        CONTINUE WHEN FOUND;
        PERFORM mq.no_such_lease(receipt) WHERE in_strict IS NOT FALSE;
        refused := refused || receipt;
    END LOOP;
    RETURN refused;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.reply_at(
    in_home text, in_token text, in_payload bytea, in_error text)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mq.batch_bytes(ARRAY[in_payload], NULL, NULL, NULL);
    PERFORM dbos_branch.defer(in_home, 'reply', in_token, ARRAY[in_payload],
                              jsonb_build_object('error', left(in_error, 1000)));
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.receive_at(
    in_home text, in_shard text, in_limit int4, in_wait_s float8, in_lease_s float8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'cannot receive a message in a branch' USING ERRCODE = '0A000',
        HINT = 'receive it on the trunk, and acknowledge it in the branch';
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.mail_batch(in_receiver int8, in_sender int8, in_data bytea[])
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    IF num_nulls(in_receiver, in_sender, in_data) > 0 OR array_position(in_data, NULL) IS NOT NULL THEN
        RAISE EXCEPTION 'a message needs a receiver, a sender and data' USING ERRCODE = '23502';
    END IF;
    PERFORM dbos_branch.defer('mailbox ' || in_receiver, 'mail', in_receiver::text, in_data,
                              jsonb_build_object('sender', in_sender));
    RETURN 0;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.mail(in_receiver int8, in_sender int8, in_data bytea)
RETURNS int8 LANGUAGE plpgsql AS $$
BEGIN
    RETURN dbos_branch.mail_batch(in_receiver, in_sender, ARRAY[in_data]);
END
$$;

-- Makes a recorded call on the trunk. Returns the reason of a conflict.
CREATE OR REPLACE FUNCTION dbos_branch.run_effect(in_old jsonb, in_new jsonb) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
    e record;
    a record;
BEGIN
    SELECT * INTO e FROM jsonb_to_record(in_new)
        AS x (home text, id text, action text, target text, payloads bytea[], arguments jsonb);
    SELECT * INTO a FROM jsonb_to_record(coalesce(e.arguments, '{}')) AS x (headers jsonb, key text,
        dedup_keys text[], delay_s float8, ttl_s float8, error text, sender int8);
    CASE e.action
    WHEN 'send' THEN
        PERFORM mq.send_at(e.home, e.payloads, a.headers, a.key, a.dedup_keys, a.delay_s, a.ttl_s);
    WHEN 'publish' THEN
        PERFORM mq.publish_at(e.home, e.target, e.payloads, a.headers, a.key, a.dedup_keys);
    WHEN 'reply' THEN
        PERFORM mq.reply_at(e.home, e.target, e.payloads[1], a.error);
    WHEN 'mail' THEN
        PERFORM public.msg_send_batch(e.target::int8, a.sender, e.payloads);
    WHEN 'acknowledge' THEN
        IF cardinality(mq.ack_at(e.home, ARRAY[e.id], false)) > 0 THEN
            RETURN 'the lease of the acknowledged message has ended';
        END IF;
    END CASE;
    RETURN NULL;
END
$$;
