-- Leasing messages, and ending or extending their leases.

-- When a shard may next have work without a change of its rows, or NULL if never.
CREATE OR REPLACE FUNCTION mq.next_event(in_home text, in_shard text) RETURNS timestamptz
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    due     timestamptz;
    removal timestamptz;
BEGIN
    SELECT due_at INTO due FROM mq.message WHERE home = in_home AND shard = in_shard AND due_at IS NOT NULL
        ORDER BY due_at LIMIT 1;
    SELECT remove_at INTO removal FROM mq.message WHERE home = in_home AND shard = in_shard AND remove_at IS NOT NULL
        ORDER BY remove_at LIMIT 1;
    RETURN least(due, removal);
END
$$;

-- Leases up to in_limit messages of one shard, and waits up to in_wait_s seconds for the first.
-- A wait undoes the transaction, so a call that has changed anything returns at once, even with no row.
CREATE OR REPLACE FUNCTION mq.receive_at(in_home text, in_shard text, in_limit int4, in_wait_s float8, in_lease_s float8)
RETURNS TABLE (id int8, receipt text, payload bytea, headers jsonb, key text, topic text, deliveries int4,
               sent_at timestamptz) LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    s       record;
    d       record;
    t       timestamptz;
    until   timestamptz;
    retry   timestamptz;  -- of a first delivery
    wake    timestamptz;
    nonce   text := right(gen_random_uuid()::text, 12);
    swept   int4;
    changed bool;
    total   int8 := 0;
BEGIN
    PERFORM mq.check_range('the number of messages', coalesce(in_limit, 0), 1, 1000);
    PERFORM mq.check_range('the lease in seconds', in_lease_s, 0.001, 86400);
    LOOP
        SELECT q.lease_s, q.max_deliveries, q.backoff_s, q.signalled_until, q.pattern,
               mq.after(q.expires_at, -q.idle_s / 2) AS renew_at INTO s
            FROM mq.shard q WHERE q.home = in_home AND q.shard = in_shard;
        IF NOT FOUND THEN
            PERFORM mq.no_such_queue(in_shard);
        END IF;
        changed := s.signalled_until IS NOT NULL OR coalesce(s.renew_at <= clock_timestamp(), false);
        IF changed THEN
            UPDATE mq.shard SET signalled_until = NULL, expires_at = mq.after(clock_timestamp(), idle_s)
                WHERE home = in_home AND shard = in_shard;
        END IF;
        swept := mq.sweep(in_home, in_shard);
        -- More expired messages may stand before the deliverable ones.
        EXIT WHEN swept = 500;
        IF s.pattern IS NOT NULL THEN
            changed := mq.fetch(in_home, in_shard, in_limit) OR changed;
        END IF;
        t := clock_timestamp();
        until := mq.after(t, coalesce(in_lease_s, s.lease_s));
        retry := mq.after(until, s.backoff_s);
        FOR d IN SELECT m.id, m.size FROM mq.message m
                 WHERE m.home = in_home AND m.shard = in_shard AND m.due_at <= t AND (m.remove_at > t) IS NOT FALSE
                 ORDER BY m.due_at, m.id LIMIT in_limit FOR UPDATE SKIP LOCKED LOOP
            total := total + d.size;
            EXIT WHEN total > 4194304;
            UPDATE mq.message m
                SET deliveries = m.deliveries + 1, token = nonce, leased_until = until,
                    due_at = CASE WHEN m.deliveries = 0 THEN retry
                                  ELSE mq.after(until, mq.backoff(s.backoff_s, m.deliveries + 1)) END,
                    remove_at = CASE WHEN m.deliveries + 1 >= s.max_deliveries THEN until
                                     WHEN m.expires_at IS NOT NULL THEN greatest(m.expires_at, until) END
                WHERE m.home = in_home AND m.shard = in_shard AND m.id = d.id
                RETURNING m.id, m.payload, m.headers, m.key, m.topic, m.deliveries, m.sent_at
                INTO id, payload, headers, key, topic, deliveries, sent_at;
            receipt := concat(in_shard, '@', id, '.', nonce);
            RETURN NEXT;
        END LOOP;
        EXIT WHEN id IS NOT NULL OR changed OR swept <> 0 OR coalesce(in_wait_s, 0) <= 0;
        wake := least(mq.next_event(in_home, in_shard), s.renew_at);
        -- A message that is due is locked by another transaction, whose rollback changes no row.
        IF wake <= t THEN
            wake := mq.after(t, 0.05);
        END IF;
        EXIT WHEN NOT wait_in_line(in_shard, in_wait_s, wake);
    END LOOP;
END
$$;

-- Waits until a shard has work, and leases nothing. A client waits so on all shards of a queue at once.
-- The next waiter is signalled when this one has received, or after 200 ms.
CREATE OR REPLACE FUNCTION mq.await_at(in_home text, in_wait_s float8) RETURNS bool
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t     timestamptz;
    quiet timestamptz;
    wake  timestamptz;
BEGIN
    LOOP
        SELECT signalled_until INTO quiet FROM mq.shard WHERE home = in_home AND shard = in_home;
        IF NOT FOUND THEN
            PERFORM mq.no_such_queue(in_home);
        END IF;
        wake := mq.next_event(in_home, in_home);
        IF wake < quiet THEN
            wake := quiet;
        END IF;
        t := clock_timestamp();
        IF wake <= t THEN
            PERFORM 1 FROM mq.message WHERE home = in_home AND shard = in_home AND remove_at <= t
                ORDER BY remove_at LIMIT 1;
            EXIT WHEN FOUND;
            PERFORM 1 FROM mq.message WHERE home = in_home AND shard = in_home AND due_at <= t
                ORDER BY due_at LIMIT 1 FOR UPDATE SKIP LOCKED;
            EXIT WHEN FOUND;
            wake := mq.after(t, 0.05);
        END IF;
        IF NOT wait_in_line(in_home, in_wait_s, wake) THEN
            RETURN false;
        END IF;
    END LOOP;
    UPDATE mq.shard SET signalled_until = mq.after(clock_timestamp(), 0.2) WHERE home = in_home AND shard = in_home;
    RETURN true;
END
$$;

-- `is_empty`: nothing is left to acknowledge. `has_more`: a receive that returned no row has left work.
CREATE OR REPLACE FUNCTION mq.status_at(in_home text, in_shard text, OUT is_empty bool, OUT has_more bool)
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    s      record;
    unread bool;
BEGIN
    SELECT messages, messages + dead < max_messages AND bytes < max_bytes AS has_room INTO s
        FROM mq.shard WHERE home = in_home AND shard = in_shard;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_shard);
    END IF;
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND shard = in_shard AND next_offset IS NOT NULL
        ORDER BY next_offset LIMIT 1;
    unread := FOUND;
    PERFORM 1 FROM mq.message WHERE home = in_home AND shard = in_shard AND remove_at <= t ORDER BY remove_at LIMIT 1;
    is_empty := s.messages = 0 AND NOT unread;
    has_more := FOUND OR (unread AND s.has_room);
END
$$;

CREATE OR REPLACE FUNCTION mq.receive_any(in_home text, in_queue text, in_limit int4, in_wait_s float8, in_lease_s float8)
RETURNS TABLE (id int8, receipt text, payload bytea, headers jsonb, key text, topic text, deliveries int4,
               sent_at timestamptz) LANGUAGE plpgsql AS $$
DECLARE
    count   int4;
    start   int4;
    name    text;
    changed bool := false;
BEGIN
    SELECT s.shards INTO count FROM mq.shard s WHERE s.home = in_home AND s.shard = in_queue AND s.number = 0;
    IF count IS NULL OR count = 1 THEN
        RETURN QUERY SELECT * FROM mq.receive_at(in_home, in_queue, in_limit, in_wait_s, in_lease_s);
        RETURN;
    END IF;
    start := floor(random() * count)::int4;
    LOOP
        FOR n IN start .. start + count - 1 LOOP
            name := mq.shard_name(in_queue, n % count);
            -- The keys are subqueries, so that a queue of one shard stays in its partition.
            CONTINUE WHEN (mq.next_event((SELECT name), name) <= clock_timestamp()) IS NOT TRUE;
            RETURN QUERY SELECT * FROM mq.receive_at((SELECT name), name, in_limit, 0, in_lease_s);
            IF FOUND THEN
                RETURN;
            END IF;
            changed := true;
        END LOOP;
        -- A cluster of one partition parks this call, so the timer must end the wait.
        EXIT WHEN changed OR coalesce(in_wait_s, 0) <= 0
                  OR NOT wait_in_line(in_queue || '/', in_wait_s, mq.after(clock_timestamp(), 0.05));
    END LOOP;
END
$$;

-- Leases up to in_limit messages, all of one shard.
CREATE OR REPLACE FUNCTION mq.receive(in_queue text, in_limit int4 DEFAULT 1, in_wait_s float8 DEFAULT 0,
                                      in_lease_s float8 DEFAULT NULL)
RETURNS TABLE (id int8, receipt text, payload bytea, headers jsonb, key text, topic text, deliveries int4,
               sent_at timestamptz) LANGUAGE sql AS $$
    SELECT * FROM mq.receive_any(mq.home(in_queue), in_queue, in_limit, in_wait_s, in_lease_s)
$$;

-- Removes the messages of receipts of one shard. Returns the receipts that have no lease, or raises
-- MQ001 for the first of them if in_strict.
CREATE OR REPLACE FUNCTION mq.ack_at(in_home text, in_receipts text[], in_strict bool) RETURNS text[]
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    name    text := split_part(in_receipts[1], '@', 1);
    prefix  text := name || '@';
    t       timestamptz;
    receipt text;
    wanted  int8;
    m       record;
    refused text[] := '{}';
    done    int4 := 0;
    freed   int8 := 0;
    again   int8 := 0;
BEGIN
    IF cardinality(in_receipts) = 0 THEN
        RETURN refused;
    END IF;
    PERFORM mq.check_range('the number of receipts', coalesce(cardinality(in_receipts), 0), 1, 1000);
    PERFORM 1 FROM mq.shard WHERE home = in_home AND shard = name FOR UPDATE;
    t := clock_timestamp();
    FOREACH receipt IN ARRAY in_receipts LOOP
        wanted := mq.receipt_id(receipt);
        IF wanted IS NULL OR NOT starts_with(receipt, prefix) THEN
            RAISE EXCEPTION '"%" is not a receipt%', left(receipt, 300), CASE WHEN wanted IS NULL THEN '' ELSE ' of ' || name END
                USING ERRCODE = '22023';
        END IF;
        DELETE FROM mq.message
            WHERE home = in_home AND shard = name AND id = wanted AND token = split_part(receipt, '.', -1) AND leased_until > t
            RETURNING key, size, deliveries INTO m;
        IF NOT FOUND THEN
            IF in_strict IS NOT FALSE THEN
                PERFORM mq.no_such_lease(receipt);
            END IF;
            refused := refused || receipt;
            CONTINUE;
        ELSIF m.key IS NOT NULL THEN
            PERFORM mq.advance_key(in_home, name, m.key);
        END IF;
        done := done + 1;
        freed := freed + m.size;
        again := again + m.deliveries - 1;
    END LOOP;
    UPDATE mq.shard SET messages = messages - done, bytes = bytes - freed, acked = acked + done,
                        redelivered = redelivered + again, expires_at = mq.after(t, idle_s)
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
    SELECT lease_s, max_deliveries, backoff_s INTO s FROM mq.shard WHERE home = in_home AND shard = name;
    t := clock_timestamp();
    SELECT deliveries, expires_at INTO m FROM mq.message
        WHERE home = in_home AND shard = name AND id = wanted AND token = split_part(in_receipt, '.', -1) AND leased_until > t
        FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM mq.no_such_lease(in_receipt);
    ELSIF in_action = 'extend' THEN
        PERFORM mq.check_range('the lease in seconds', in_seconds, 0.001, 86400);
        until := mq.after(t, coalesce(in_seconds, s.lease_s));
        UPDATE mq.message SET leased_until = until, due_at = mq.after(until, mq.backoff(s.backoff_s, deliveries)),
                              remove_at = CASE WHEN deliveries >= s.max_deliveries THEN until
                                               WHEN expires_at IS NOT NULL THEN greatest(expires_at, until) END
            WHERE home = in_home AND shard = name AND id = wanted;
    ELSIF in_action = 'bury' OR (in_action = 'reject' AND m.deliveries >= s.max_deliveries) THEN
        PERFORM mq.retire(in_home, name, wanted, coalesce(in_reason, 'rejected'), false);
        RETURN true;
    ELSE
        UPDATE mq.message
            SET leased_until = NULL, token = NULL, remove_at = expires_at,
                deliveries = deliveries - (in_action = 'release')::int4,
                due_at = CASE WHEN in_action = 'release' THEN not_before
                              ELSE mq.after(t, coalesce(in_seconds, mq.backoff(s.backoff_s, deliveries))) END
            WHERE home = in_home AND shard = name AND id = wanted;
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
