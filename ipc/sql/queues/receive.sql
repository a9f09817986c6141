-- Leasing messages, and waiting for them.

-- When a shard may next have work without a change of its rows, or NULL if never.
CREATE OR REPLACE FUNCTION mq.next_event(in_home text, in_shard text) RETURNS timestamptz
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    due     timestamptz;
    ranged  timestamptz;
    removal timestamptz;
BEGIN
    SELECT due_at INTO due FROM mq.message
        WHERE home = in_home AND shard = in_shard AND due_at IS NOT NULL AND due_at IS DISTINCT FROM range_due_at
        ORDER BY due_at LIMIT 1;
    SELECT due_at INTO ranged FROM mq.message_range WHERE home = in_home AND shard = in_shard ORDER BY due_at LIMIT 1;
    SELECT remove_at INTO removal FROM mq.message WHERE home = in_home AND shard = in_shard AND remove_at IS NOT NULL
        ORDER BY remove_at LIMIT 1;
    RETURN least(due, ranged, removal);
END
$$;

-- When a subscription's shard must be renewed or can copy messages, or NULL if never.
CREATE OR REPLACE FUNCTION mq.next_fetch(in_home text, in_shard text) RETURNS timestamptz
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    s record;
BEGIN
    SELECT mq.after(expires_at, -idle_s / 2) AS renew_at,
           messages = 0 OR ((messages + dead) * shards < max_messages AND bytes * shards < max_bytes) AS may_copy INTO s
        FROM mq.shard WHERE home = in_home AND shard = in_shard;
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND shard = in_shard AND next_offset IS NOT NULL
        ORDER BY next_offset LIMIT 1;
    RETURN CASE WHEN FOUND AND s.may_copy THEN '-infinity' ELSE s.renew_at END;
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
    -- os.consumers reads the connection, the job and the task from the token.
    nonce   text := concat(right(gen_random_uuid()::text, 12), '-', pg_backend_pid(), '-', translate(left(concat(
                        coalesce(nullif(current_setting('dbos.login_job', true), ''), current_setting('dbos.job', true)),
                        '/' || current_setting('dbos_task.index', true)), 50), '/.@', '-'));
    prefix  text := in_shard || '@';
    suffix  text := '.' || nonce;
    swept   int4;
    changed bool;
    wanted  int4 := in_limit;
    total   int8 := 0;
    bytes   int4;
    due     timestamptz;  -- with low and high, the current range
    low     int8;
    high    int8;
    packed  int4;         -- the number of its messages, if it is packed
    p       record;
    first   int8;         -- with last, consecutive messages of that range that are returned but not yet leased
    last    int8;
    counted int4;         -- the deliveries of first
BEGIN
    IF (in_limit BETWEEN 1 AND 1000) IS NOT TRUE OR in_lease_s NOT BETWEEN 0.001 AND 86400 THEN
        PERFORM mq.check_range('the number of messages', coalesce(in_limit, 0), 1, 1000);
        PERFORM mq.check_range('the lease in seconds', in_lease_s, 0.001, 86400);
    END IF;
    LOOP
        SELECT q.lease_s, q.max_deliveries, q.backoff_s, q.signalled_until, q.pattern,
               CASE WHEN q.pattern IS NULL THEN q.shards ELSE 1 END AS stride,
               CASE WHEN q.idle_s IS NOT NULL THEN mq.after(q.expires_at, -q.idle_s / 2) END AS renew_at INTO s
            FROM mq.shard q WHERE q.home = in_home AND q.shard = in_shard;
        IF NOT FOUND THEN
            PERFORM mq.no_such_queue(in_shard);
        END IF;
        changed := s.signalled_until IS NOT NULL OR coalesce(s.renew_at <= clock_timestamp(), false);
        IF changed THEN
            UPDATE mq.shard SET signalled_until = NULL, expires_at = mq.after(clock_timestamp(), idle_s)
                WHERE home = in_home AND shard = in_shard;
        END IF;
        t := clock_timestamp();
        PERFORM 1 FROM mq.message m WHERE m.home = in_home AND m.shard = in_shard AND m.remove_at <= t
            ORDER BY m.remove_at LIMIT 1;
        swept := CASE WHEN FOUND THEN mq.sweep(in_home, in_shard) ELSE 0 END;
        -- More expired messages may stand before the deliverable ones.
        EXIT WHEN swept = 500;
        IF s.pattern IS NOT NULL THEN
            changed := mq.fetch(in_home, in_shard, in_limit) OR changed;
        END IF;
        t := clock_timestamp();
        until := t + coalesce(in_lease_s, s.lease_s) * interval '1 second';
        retry := until + s.backoff_s * interval '1 second';
        SELECT r.due_at, r.first_id, r.last_id, r.count INTO due, low, high, packed FROM mq.message_range r
            WHERE r.home = in_home AND r.shard = in_shard AND r.due_at <= t ORDER BY r.due_at, r.last_id LIMIT 1;
        -- Merges the index with the ranges, in the order of due_at and id.
        LOOP
            FOR d IN SELECT m.id, m.size FROM mq.message m
                     WHERE m.home = in_home AND m.shard = in_shard AND m.due_at <= coalesce(due, t)
                       AND m.due_at IS DISTINCT FROM m.range_due_at
                       AND (m.due_at = due AND m.id >= low) IS NOT TRUE AND (m.remove_at > t) IS NOT FALSE
                     ORDER BY m.due_at, m.id LIMIT wanted FOR UPDATE SKIP LOCKED LOOP
                total := total + d.size;
                EXIT WHEN total > 4194304;
                UPDATE mq.message m
                    SET deliveries = m.deliveries + 1, token = nonce, leased_until = until, range_due_at = NULL,
                        due_at = CASE WHEN m.deliveries = 0 THEN retry
                                      ELSE mq.after(until, mq.backoff(s.backoff_s, m.deliveries + 1)) END,
                        remove_at = CASE WHEN m.deliveries + 1 >= s.max_deliveries THEN until
                                         WHEN m.expires_at IS NOT NULL THEN greatest(m.expires_at, until) END
                    WHERE m.home = in_home AND m.shard = in_shard AND m.id = d.id
                    RETURNING m.id, m.payload, m.headers, m.key, m.topic, m.deliveries, m.sent_at
                    INTO id, payload, headers, key, topic, deliveries, sent_at;
                receipt := concat(prefix, id, suffix);
                wanted := wanted - 1;
                RETURN NEXT;
            END LOOP;
            EXIT WHEN due IS NULL OR wanted = 0 OR total > 4194304;
            IF packed IS NOT NULL THEN
                SELECT * INTO p FROM mq.lease_packed(in_home, in_shard, due, high, wanted, in_limit, 4194304 - total,
                                                     s.max_deliveries = 1, nonce, until, retry);
                total := total + coalesce(p.bytes, 0);
                EXIT WHEN total > 4194304;
                IF p.payloads IS NOT NULL THEN
                    SELECT p.first_id - s.stride, p.headers, NULL, NULL, 1, p.sent_at
                        INTO id, headers, key, topic, deliveries, sent_at;
                    FOREACH payload IN ARRAY p.payloads LOOP
                        id := id + s.stride;
                        receipt := concat(prefix, id, suffix);
                        RETURN NEXT;
                    END LOOP;
                    wanted := wanted - cardinality(p.payloads);
                    EXIT WHEN wanted = 0;
                END IF;
            END IF;
            first := NULL;
            last := NULL;
            -- A message of the index that lies inside the range and has its due_at comes in its turn.
            FOR id, receipt, payload, headers, key, topic, deliveries, sent_at, bytes IN
                SELECT m.id, concat(prefix, m.id, suffix), m.payload, m.headers, m.key, m.topic, m.deliveries + 1,
                       m.sent_at, m.size FROM mq.message m
                WHERE m.home = in_home AND m.shard = in_shard AND m.id BETWEEN low AND high AND m.due_at = due
                  AND (m.remove_at IS NULL OR m.remove_at > t)
                ORDER BY m.id LIMIT wanted FOR UPDATE SKIP LOCKED
            LOOP
                total := total + bytes;
                EXIT WHEN total > 4194304;
                IF last IS NULL OR id > last + s.stride THEN
                    IF last IS NOT NULL THEN
                        PERFORM mq.lease_range(in_home, in_shard, due, first, last, counted, nonce, until, s.backoff_s,
                                               s.max_deliveries);
                    END IF;
                    first := id;
                    counted := deliveries;
                END IF;
                last := id;
                wanted := wanted - 1;
                RETURN NEXT;
            END LOOP;
            IF last IS NOT NULL THEN
                PERFORM mq.lease_range(in_home, in_shard, due, first, last, counted, nonce, until, s.backoff_s,
                                       s.max_deliveries);
            ELSE
                changed := mq.shrink_ranges(in_home, in_shard, due, high, high - 1) OR changed;
            END IF;
            EXIT WHEN wanted = 0 OR total > 4194304;
            SELECT r.due_at, r.first_id, r.last_id, r.count INTO due, low, high, packed FROM mq.message_range r
                WHERE r.home = in_home AND r.shard = in_shard AND r.due_at >= due AND r.due_at <= t
                  AND (r.due_at > due OR r.last_id > high)
                ORDER BY r.due_at, r.last_id LIMIT 1;
        END LOOP;
        EXIT WHEN wanted < in_limit OR changed OR swept <> 0 OR coalesce(in_wait_s, 0) <= 0;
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
CREATE OR REPLACE FUNCTION mq.await_shard(in_home text, in_shard text, in_wait_s float8) RETURNS bool
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t     timestamptz;
    quiet timestamptz;
    copy  timestamptz;
    wake  timestamptz;
BEGIN
    LOOP
        SELECT signalled_until INTO quiet FROM mq.shard WHERE home = in_home AND shard = in_shard;
        IF NOT FOUND THEN
            PERFORM mq.no_such_queue(in_shard);
        END IF;
        copy := CASE WHEN in_shard <> in_home THEN mq.next_fetch(in_home, in_shard) END;
        wake := least(mq.next_event(in_home, in_shard), copy);
        IF wake < quiet THEN
            wake := quiet;
        END IF;
        t := clock_timestamp();
        IF wake <= t THEN
            EXIT WHEN copy <= t;
            PERFORM 1 FROM mq.message WHERE home = in_home AND shard = in_shard AND remove_at <= t
                ORDER BY remove_at LIMIT 1;
            EXIT WHEN FOUND;
            EXIT WHEN mq.has_due(in_home, in_shard, t);
            wake := mq.after(t, 0.05);
        END IF;
        IF NOT wait_in_line(in_shard, in_wait_s, wake) THEN
            RETURN false;
        END IF;
    END LOOP;
    UPDATE mq.shard SET signalled_until = mq.after(clock_timestamp(), 0.2) WHERE home = in_home AND shard = in_shard;
    RETURN true;
END
$$;

-- The same for a shard of a queue, whose name is its home.
CREATE OR REPLACE FUNCTION mq.await_at(in_home text, in_wait_s float8) RETURNS bool LANGUAGE sql AS $$
    SELECT mq.await_shard(in_home, in_home, in_wait_s)
$$;

-- `is_empty`: nothing is left to acknowledge. `has_more`: a receive that returned no row has left work.
CREATE OR REPLACE FUNCTION mq.status_at(in_home text, in_shard text, OUT is_empty bool, OUT has_more bool)
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    s      record;
    unread bool;
BEGIN
    SELECT messages, (messages + dead) * shards < max_messages AND bytes * shards < max_bytes AS has_room INTO s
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
    own     text;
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
            own := mq.home(name);
            -- The keys are subqueries, so that a queue of one shard stays in its partition.
            CONTINUE WHEN (least(mq.next_event((SELECT own), name),
                                 CASE WHEN own <> name THEN mq.next_fetch((SELECT own), name) END)
                           <= clock_timestamp()) IS NOT TRUE;
            RETURN QUERY SELECT * FROM mq.receive_at((SELECT own), name, in_limit, 0, in_lease_s);
            IF FOUND THEN
                RETURN;
            END IF;
            changed := true;
        END LOOP;
        -- A cluster of one partition parks this call, so the timer must end the wait.
        EXIT WHEN changed OR coalesce(in_wait_s, 0) <= 0
                  OR NOT wait_in_line(in_queue || '/', in_wait_s, mq.after(clock_timestamp(), 0.05));
    END LOOP;
    -- Every shard looks empty to a role that may only send. This call refuses such a role.
    IF NOT changed THEN
        RETURN QUERY SELECT * FROM mq.receive_at(in_home, in_queue, in_limit, 0, in_lease_s);
    END IF;
END
$$;

-- Leases up to in_limit messages, all of one shard.
CREATE OR REPLACE FUNCTION mq.receive(in_queue text, in_limit int4 DEFAULT 1, in_wait_s float8 DEFAULT 0,
                                      in_lease_s float8 DEFAULT NULL)
RETURNS TABLE (id int8, receipt text, payload bytea, headers jsonb, key text, topic text, deliveries int4,
               sent_at timestamptz) LANGUAGE sql AS $$
    SELECT * FROM mq.receive_any(mq.home(in_queue), in_queue, in_limit, in_wait_s, in_lease_s)
$$;
