-- Ending and extending leases.

-- Removes those messages from in_first_id to in_last_id that have a lease with in_token at the time
-- in_at. The caller has locked the shard, and counts them.
CREATE OR REPLACE FUNCTION mq.ack_range(in_home text, in_shard text, in_first_id int8, in_last_id int8, in_count int4,
                                        in_token text, in_at timestamptz, OUT ids int8[], OUT bytes int8, OUT repeats int8)
LANGUAGE plpgsql AS $$
DECLARE
    keys text[];
    dues timestamptz[];
    due  timestamptz;
    name text;
    one  int8;
BEGIN
    WITH gone AS (DELETE FROM mq.message
                  WHERE home = in_home AND shard = in_shard AND id BETWEEN in_first_id AND in_last_id AND token = in_token
                    AND leased_until > in_at RETURNING id, key, size, deliveries, range_due_at)
    SELECT coalesce(array_agg(id), '{}'), coalesce(sum(size), 0), coalesce(sum(deliveries), 0) - count(*),
           array_agg(key) FILTER (WHERE key IS NOT NULL), array_agg(DISTINCT range_due_at)
        INTO ids, bytes, repeats, keys, dues FROM gone;
    FOREACH due IN ARRAY coalesce(dues, '{}') LOOP
        CONTINUE WHEN due IS NULL;
        IF cardinality(ids) = in_count THEN
            PERFORM mq.shrink_ranges(in_home, in_shard, due, in_first_id, in_last_id);
        ELSE
            FOREACH one IN ARRAY ids LOOP
                PERFORM mq.shrink_ranges(in_home, in_shard, due, one, one);
            END LOOP;
        END IF;
    END LOOP;
    FOREACH name IN ARRAY coalesce(keys, '{}') LOOP
        PERFORM mq.advance_key(in_home, in_shard, name);
    END LOOP;
END
$$;

-- Removes the messages of receipts of one shard. Returns the receipts that have no lease, or raises
-- MQ001 for the first of them if in_strict.
CREATE OR REPLACE FUNCTION mq.ack_at(in_home text, in_receipts text[], in_strict bool) RETURNS text[]
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    name    text := split_part(in_receipts[1], '@', 1);
    prefix  text := name || '@';
    n       int4 := array_lower(in_receipts, 1);
    top     int4 := array_upper(in_receipts, 1);
    stride  int8;
    packs   bool;
    taken   int8;  -- bytes of packed messages
    t       timestamptz;
    receipt text;
    other   text;
    nonce   text;
    suffix  text;
    first   int8;  -- the id of the receipt n
    last    int8;
    count   int4;  -- of the receipts from n on that name consecutive messages of one receive
    m       record;
    g       record;
    refused text[] := '{}';
    done    int4 := 0;
    freed   int8 := 0;
    again   int8 := 0;
BEGIN
    IF cardinality(in_receipts) = 0 THEN
        RETURN refused;
    ELSIF in_receipts IS NULL OR cardinality(in_receipts) > 1000 THEN
        PERFORM mq.check_range('the number of receipts', coalesce(cardinality(in_receipts), 0), 1, 1000);
    END IF;
    SELECT CASE WHEN pattern IS NULL THEN shards ELSE 1 END, packed INTO stride, packs FROM mq.shard
        WHERE home = in_home AND shard = name FOR UPDATE;
    t := clock_timestamp();
    WHILE n <= top LOOP
        receipt := in_receipts[n];
        first := mq.receipt_id(receipt);
        IF first IS NULL OR NOT starts_with(receipt, prefix) THEN
            RAISE EXCEPTION '"%" is not a receipt%', left(receipt, 300), CASE WHEN first IS NULL THEN '' ELSE ' of ' || name END
                USING ERRCODE = '22023';
        END IF;
        nonce := split_part(receipt, '.', -1);
        last := first;
        count := 1;
        IF n < top AND stride IS NOT NULL THEN
            suffix := '.' || nonce;
            IF in_receipts[n + 1] = concat(prefix, first + stride, suffix) THEN
                FOREACH other IN ARRAY in_receipts[n + 1 : top] LOOP
                    EXIT WHEN (other = concat(prefix, last + stride, suffix)) IS NOT TRUE;
                    last := last + stride;
                END LOOP;
                count := (last - first) / stride + 1;
            END IF;
        END IF;
        IF packs IS NOT NULL THEN
            taken := mq.take_packed(in_home, name, first, last, count, nonce, t);
        END IF;
        IF taken IS NOT NULL THEN
            done := done + count;
            freed := freed + taken;
        ELSIF count > 1 THEN
            SELECT * INTO g FROM mq.ack_range(in_home, name, first, last, count, nonce, t);
            done := done + cardinality(g.ids);
            freed := freed + g.bytes;
            again := again + g.repeats;
            IF cardinality(g.ids) < count THEN
                refused := refused || ARRAY(SELECT in_receipts[n + k] FROM generate_series(0, count - 1) k
                                            WHERE first + k * stride <> ALL (g.ids) ORDER BY k);
            END IF;
        ELSE
            DELETE FROM mq.message WHERE home = in_home AND shard = name AND id = first AND token = nonce AND leased_until > t
                RETURNING key, size, deliveries, range_due_at INTO m;
            IF FOUND THEN
                IF m.range_due_at IS NOT NULL THEN
                    PERFORM mq.shrink_ranges(in_home, name, m.range_due_at, first, first);
                END IF;
                IF m.key IS NOT NULL THEN
                    PERFORM mq.advance_key(in_home, name, m.key);
                END IF;
                done := done + 1;
                freed := freed + m.size;
                again := again + m.deliveries - 1;
            ELSE
                refused := refused || receipt;
            END IF;
        END IF;
        IF cardinality(refused) > 0 AND in_strict IS NOT FALSE THEN
            PERFORM mq.no_such_lease(refused[1]);
        END IF;
        n := n + count;
    END LOOP;
    UPDATE mq.shard SET messages = messages - done, bytes = bytes - freed, acked = acked + done,
                        redelivered = redelivered + again,
                        expires_at = CASE WHEN idle_s IS NOT NULL THEN mq.after(t, idle_s) END
        WHERE home = in_home AND shard = name AND done > 0;
    RETURN refused;
END
$$;

CREATE OR REPLACE FUNCTION mq.ack_batch(in_receipts text[], in_strict bool DEFAULT true) RETURNS text[] LANGUAGE sql AS $$
    SELECT mq.ack_at(mq.home(in_receipts[1]), in_receipts, in_strict)
$$;

-- Raises MQ001 if the lease is over, which rolls the caller's transaction back.
CREATE OR REPLACE FUNCTION mq.ack(in_receipt text) RETURNS bool LANGUAGE sql AS $$
    SELECT cardinality(mq.ack_at(mq.home(in_receipt), ARRAY[in_receipt], true)) = 0
$$;

-- Changes a lease. in_action is 'extend', 'release', 'reject' or 'bury'. Returns true if the message
-- has become a dead letter.
CREATE OR REPLACE FUNCTION mq.change_lease(in_home text, in_receipt text, in_action text, in_seconds float8, in_reason text)
RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    name   text := split_part(in_receipt, '@', 1);
    wanted int8 := mq.receipt_id(in_receipt);
    s      record;
    m      record;
    t      timestamptz;
    until  timestamptz;
BEGIN
    IF wanted IS NULL THEN
        RAISE EXCEPTION '"%" is not a receipt', left(in_receipt, 300) USING ERRCODE = '22023';
    END IF;
    IF in_action IN ('reject', 'bury') THEN
        PERFORM mq.check_range('the delay in seconds', in_seconds, 0, 1e9);
        PERFORM 1 FROM mq.shard WHERE home = in_home AND shard = name FOR UPDATE;
    END IF;
    SELECT lease_s, max_deliveries, backoff_s, packed INTO s FROM mq.shard WHERE home = in_home AND shard = name;
    t := clock_timestamp();
    IF s.packed IS NOT NULL THEN
        PERFORM mq.take_packed(in_home, name, wanted, wanted, NULL, split_part(in_receipt, '.', -1), t);
    END IF;
    SELECT deliveries, expires_at, range_due_at INTO m FROM mq.message
        WHERE home = in_home AND shard = name AND id = wanted AND token = split_part(in_receipt, '.', -1) AND leased_until > t
        FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM mq.no_such_lease(in_receipt);
    ELSIF in_action = 'extend' THEN
        PERFORM mq.check_range('the lease in seconds', in_seconds, 0.001, 86400);
        until := mq.after(t, coalesce(in_seconds, s.lease_s));
        UPDATE mq.message SET leased_until = until, due_at = mq.after(until, mq.backoff(s.backoff_s, deliveries)),
                              range_due_at = NULL,
                              remove_at = CASE WHEN deliveries >= s.max_deliveries THEN until
                                               WHEN expires_at IS NOT NULL THEN greatest(expires_at, until) END
            WHERE home = in_home AND shard = name AND id = wanted;
    ELSIF in_action = 'bury' OR (in_action = 'reject' AND m.deliveries >= s.max_deliveries) THEN
        PERFORM mq.retire(in_home, name, wanted, coalesce(in_reason, 'rejected'), false);
        RETURN true;
    ELSE
        UPDATE mq.message
            SET leased_until = NULL, token = NULL, remove_at = expires_at, range_due_at = NULL,
                deliveries = deliveries - (in_action = 'release')::int4,
                due_at = CASE WHEN in_action = 'release' THEN not_before
                              ELSE mq.after(t, coalesce(in_seconds, mq.backoff(s.backoff_s, deliveries))) END
            WHERE home = in_home AND shard = name AND id = wanted;
    END IF;
    IF m.range_due_at IS NOT NULL THEN
        PERFORM mq.shrink_ranges(in_home, name, m.range_due_at, wanted, wanted);
    END IF;
    RETURN false;
END
$$;

-- Makes the lease end in_lease_s seconds from now.
CREATE OR REPLACE FUNCTION mq.extend(in_receipt text, in_lease_s float8 DEFAULT NULL) RETURNS bool LANGUAGE sql AS $$
    SELECT NOT mq.change_lease(mq.home(in_receipt), in_receipt, 'extend', in_lease_s, NULL)
$$;

-- Gives a message back as if it had not been delivered.
CREATE OR REPLACE FUNCTION mq.release(in_receipt text) RETURNS bool LANGUAGE sql AS $$
    SELECT NOT mq.change_lease(mq.home(in_receipt), in_receipt, 'release', NULL, NULL)
$$;

-- Ends a failed delivery. Returns true if the message has become a dead letter.
CREATE OR REPLACE FUNCTION mq.reject(in_receipt text, in_reason text DEFAULT NULL, in_delay_s float8 DEFAULT NULL,
                                     in_dead bool DEFAULT false) RETURNS bool LANGUAGE sql AS $$
    SELECT mq.change_lease(mq.home(in_receipt), in_receipt, CASE WHEN in_dead THEN 'bury' ELSE 'reject' END, in_delay_s,
                           in_reason)
$$;
