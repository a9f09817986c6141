-- Packed ranges. A queue can choose to store a batch as one row of mq.message_range, which then holds
-- the payloads and the state of its messages. They have no rows in mq.message.
--
-- A packed range is sent, leased once and acknowledged as a whole, and a receive may split it. Any
-- other change first unpacks it into an ordinary range, so the other files state each rule only for rows.
-- The lock of the range's row stands for the locks of its messages.

-- Chooses how a queue stores the batches that are sent from now on.
CREATE OR REPLACE FUNCTION mq.set_packed(in_queue text, in_packed bool DEFAULT true) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text;
BEGIN
    IF starts_with(in_queue, 'sub:') THEN
        RAISE EXCEPTION '% is a subscription, and only a queue can be packed', in_queue USING ERRCODE = '42809';
    END IF;
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        UPDATE mq.shard SET packed = CASE WHEN in_packed THEN true WHEN packed IS NOT NULL THEN false END
            WHERE home = name AND shard = name;
    END LOOP;
END
$$;

-- Gives each message of a packed range its row. The caller has locked the range.
CREATE OR REPLACE FUNCTION mq.unpack(in_home text, in_shard text, in_due_at timestamptz, in_last_id int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    r       record;
    content bytea;
BEGIN
    SELECT first_id, (last_id - first_id) / greatest(count - 1, 1) AS stride, token, leased_until, sent_at, not_before,
           headers, coalesce(octet_length(headers::text), 0) AS extra, (token IS NOT NULL)::int4 AS deliveries, payloads
        INTO r FROM mq.message_range WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id = in_last_id;
    FOREACH content IN ARRAY r.payloads LOOP
        INSERT INTO mq.message (home, shard, id, due_at, range_due_at, size, deliveries, leased_until, token, sent_at,
                                not_before, headers, payload)
            VALUES (in_home, in_shard, r.first_id, in_due_at, in_due_at, octet_length(content) + r.extra, r.deliveries,
                    r.leased_until, r.token, r.sent_at, r.not_before, r.headers, content);
        r.first_id := r.first_id + r.stride;
    END LOOP;
    UPDATE mq.message_range SET count = NULL, bytes = NULL, token = NULL, leased_until = NULL, sent_at = NULL,
                                not_before = NULL, headers = NULL, payloads = NULL
        WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id = in_last_id;
END
$$;

-- Leases the first in_wanted messages of a packed range, and returns them. The others go back in ranges
-- of in_limit messages, so that the next receives need not split them again.
--
-- `payloads` is NULL if another transaction has the range, or if this call has unpacked it. `bytes` is
-- more than in_free if the range stays as it is for that reason.
CREATE OR REPLACE FUNCTION mq.lease_packed(in_home text, in_shard text, in_due_at timestamptz, in_last_id int8,
                                           in_wanted int4, in_limit int4, in_free int8, in_is_last bool, in_token text,
                                           in_until timestamptz, in_retry timestamptz, OUT first_id int8,
                                           OUT bytes int8, OUT sent_at timestamptz, OUT headers jsonb, OUT payloads bytea[])
LANGUAGE plpgsql AS $$
DECLARE
    r      record;
    stride int8;
    part   bytea[];
    size   int8;
BEGIN
    SELECT p.first_id, p.count, p.bytes, p.token, p.sent_at, p.not_before, p.headers, p.payloads INTO r FROM mq.message_range p
        WHERE p.home = in_home AND p.shard = in_shard AND p.due_at = in_due_at AND p.last_id = in_last_id
        FOR UPDATE SKIP LOCKED;
    IF r.count IS NULL THEN
        RETURN;
    ELSIF r.token IS NOT NULL OR in_is_last OR in_limit = 1 THEN
        PERFORM mq.unpack(in_home, in_shard, in_due_at, in_last_id);
        RETURN;
    END IF;
    bytes := r.bytes;
    IF bytes > in_free THEN
        RETURN;
    END IF;
    DELETE FROM mq.message_range p
        WHERE p.home = in_home AND p.shard = in_shard AND p.due_at = in_due_at AND p.last_id = in_last_id;
    stride := (in_last_id - r.first_id) / greatest(r.count - 1, 1);
    FOR n IN in_wanted .. r.count - 1 BY in_limit LOOP
        part := r.payloads[n + 1 : n + in_limit];
        size := mq.batch_bytes(part, r.headers, NULL, NULL);
        bytes := bytes - size;
        INSERT INTO mq.message_range (home, shard, due_at, last_id, first_id, count, bytes, sent_at, not_before, headers, payloads)
            VALUES (in_home, in_shard, in_due_at, r.first_id + (n + cardinality(part) - 1) * stride, r.first_id + n * stride,
                    cardinality(part), size, r.sent_at, r.not_before, r.headers, part);
    END LOOP;
    first_id := r.first_id;
    sent_at := r.sent_at;
    headers := r.headers;
    payloads := CASE WHEN in_wanted < r.count THEN r.payloads[1 : in_wanted] ELSE r.payloads END;
    r.count := least(r.count, in_wanted);
    INSERT INTO mq.message_range (home, shard, due_at, last_id, first_id, count, bytes, token, leased_until, sent_at,
                                  not_before, headers, payloads)
        VALUES (in_home, in_shard, in_retry, r.first_id + (r.count - 1) * stride, r.first_id, r.count,
                lease_packed.bytes, in_token, in_until, r.sent_at, r.not_before, r.headers, lease_packed.payloads);
END
$$;

-- Locks the packed ranges that have a lease with in_token at the time in_at, and a message from in_first_id
-- to in_last_id. If they hold exactly in_count messages, all in that interval, it deletes them and returns
-- their bytes. Otherwise it unpacks them and returns NULL.
CREATE OR REPLACE FUNCTION mq.take_packed(in_home text, in_shard text, in_first_id int8, in_last_id int8, in_count int4,
                                          in_token text, in_at timestamptz) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    r      record;
    held   record;
    high   int8 := in_first_id - 1;
    dues   timestamptz[] := '{}';
    lasts  int8[] := '{}';
    inside int4 := 0;
    total  int8 := 0;
BEGIN
    WHILE high < in_last_id LOOP
        SELECT due_at, first_id, last_id, token = in_token AND leased_until > in_at AS is_leased INTO r FROM mq.message_range
            WHERE home = in_home AND shard = in_shard AND count IS NOT NULL AND last_id > high ORDER BY last_id LIMIT 1;
        EXIT WHEN NOT FOUND OR r.first_id > in_last_id;
        high := r.last_id;
        CONTINUE WHEN r.is_leased IS NOT TRUE;
        SELECT count, bytes INTO held FROM mq.message_range
            WHERE home = in_home AND shard = in_shard AND due_at = r.due_at AND last_id = high FOR UPDATE;
        -- Another transaction may have unpacked it meanwhile.
        CONTINUE WHEN held.count IS NULL;
        dues := dues || r.due_at;
        lasts := lasts || high;
        total := total + held.bytes;
        IF r.first_id >= in_first_id AND high <= in_last_id THEN
            inside := inside + held.count;
        END IF;
    END LOOP;
    FOR n IN 1 .. cardinality(lasts) LOOP
        IF inside = in_count THEN
            DELETE FROM mq.message_range WHERE home = in_home AND shard = in_shard AND due_at = dues[n] AND last_id = lasts[n];
        ELSE
            PERFORM mq.unpack(in_home, in_shard, dues[n], lasts[n]);
        END IF;
    END LOOP;
    RETURN CASE WHEN inside = in_count THEN total END;
END
$$;

-- Deletes the oldest packed range if its ids are at most in_last_id, and returns the number of its
-- messages. One that reaches further is unpacked. The caller has locked the shard.
CREATE OR REPLACE FUNCTION mq.purge_packed(in_home text, in_shard text, in_last_id int8) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    r record;
BEGIN
    SELECT due_at, first_id, last_id, count, bytes INTO r FROM mq.message_range
        WHERE home = in_home AND shard = in_shard AND count IS NOT NULL ORDER BY last_id LIMIT 1 FOR UPDATE;
    IF r.last_id <= in_last_id THEN
        DELETE FROM mq.message_range WHERE home = in_home AND shard = in_shard AND due_at = r.due_at AND last_id = r.last_id;
        UPDATE mq.shard SET messages = messages - r.count, bytes = bytes - r.bytes WHERE home = in_home AND shard = in_shard;
        RETURN r.count;
    ELSIF r.first_id <= in_last_id THEN
        PERFORM mq.unpack(in_home, in_shard, r.due_at, r.last_id);
    END IF;
    RETURN 0;
END
$$;

-- The first in_limit packed messages of a shard after the id in_after. It reads only their ranges.
CREATE OR REPLACE FUNCTION mq.packed_after(in_home text, in_shard text, in_after int8, in_limit int8)
RETURNS TABLE (id int8, state text, key text, topic text, deliveries int4, sent_at timestamptz, due_at timestamptz,
               headers jsonb, payload bytea) LANGUAGE plpgsql STABLE AS $$
DECLARE
    high   int8 := in_after;
    wanted int8 := in_limit;
    got    int8;
BEGIN
    WHILE wanted > 0 LOOP
        SELECT r.last_id INTO high FROM mq.message_range r
            WHERE r.home = in_home AND r.shard = in_shard AND r.count IS NOT NULL AND r.last_id > high
            ORDER BY r.last_id LIMIT 1;
        EXIT WHEN NOT FOUND;
        RETURN QUERY SELECT m.id, m.state, m.key, m.topic, m.deliveries, m.sent_at, m.due_at, m.headers, m.payload
            FROM mq.packed_messages m WHERE m.home = in_home AND m.shard = in_shard AND m.last_id = high AND m.id > in_after
            ORDER BY m.id LIMIT wanted;
        GET DIAGNOSTICS got = ROW_COUNT;
        wanted := wanted - got;
    END LOOP;
END
$$;
