-- Subscriptions. A receive copies messages from the topics into the subscription's shard, where they
-- are leased and acknowledged like those of a queue. in_home is 'sub', or the home of a topic's shard.

-- Copies a topic's messages with offsets from in_first to in_last into a shard that the caller has locked.
-- It stops when in_ready are deliverable, in_room messages or in_free bytes are copied, or in_steps are
-- read. A temporary subscription counts those that are older than the retention as `stale`. `next` is the
-- first unread offset.
CREATE OR REPLACE FUNCTION mq.copy_topic(in_home text, in_shard text, in_topic text, in_first int8, in_last int8,
                                         in_at timestamptz, in_ready int4, in_room int8, in_free int8, in_steps int4,
                                         OUT next int8, OUT ready int4, OUT copied int4, OUT bytes int8, OUT steps int4,
                                         OUT stale int4) LANGUAGE plpgsql AS $$
DECLARE
    is_fed    bool := mq.is_fed(in_home, in_shard, in_topic);
    shared    timestamptz := CASE WHEN in_ready > 1 AND in_last > in_first THEN in_at END;  -- NULL for no range
    oldest    timestamptz;
    chunk     int4 := 2;  -- grows, so that few large messages are read in vain
    last      int8 := in_first - 1;
    low       int8;       -- with high, the range
    high      int8;
    seen      int4;
    p         record;
    is_due    bool;
    is_lossy  bool;
BEGIN
    SELECT in_at - retention_s * interval '1 second' INTO oldest FROM mq.topic WHERE home = in_home AND topic = in_topic;
    ready := 0;
    copied := 0;
    bytes := 0;
    steps := 0;
    stale := 0;
    LOOP
        seen := steps;
        FOR p IN SELECT * FROM mq.publication WHERE home = in_home AND topic = in_topic AND id > last
                 ORDER BY id LIMIT chunk LOOP
            IF p.id > in_last OR ready = in_ready OR copied = in_room OR bytes >= in_free OR steps >= in_steps THEN
                next := p.id;
                EXIT;
            END IF;
            steps := steps + 1;
            last := p.id;
            IF p.sent_at <= oldest AND is_lossy IS NULL THEN
                SELECT idle_s IS NOT NULL INTO is_lossy FROM mq.shard WHERE home = in_home AND shard = in_shard;
            END IF;
            IF p.sent_at <= oldest AND is_lossy THEN
                stale := stale + 1;
                CONTINUE;
            ELSIF NOT is_fed THEN
                CONTINUE;
            ELSIF p.key IS NULL THEN
                -- After a replay, a redriven message may have this offset.
                INSERT INTO mq.message (home, shard, id, due_at, range_due_at, size, sent_at, not_before, topic, headers, payload)
                    VALUES (in_home, in_shard, p.id, in_at, shared, p.size, p.sent_at, in_at, in_topic, p.headers, p.payload)
                    ON CONFLICT DO NOTHING;
                CONTINUE WHEN NOT FOUND;
                low := coalesce(low, last);
                high := last;
                ready := ready + 1;
            ELSE
                is_due := mq.store(in_home, in_shard, p.id, p.key, p.size, p.sent_at, in_at, NULL, in_topic, p.headers,
                                   p.payload);
                CONTINUE WHEN is_due IS NULL;
                ready := ready + is_due::int4;
            END IF;
            copied := copied + 1;
            bytes := bytes + p.size;
        END LOOP;
        EXIT WHEN next IS NOT NULL OR steps < seen + chunk;
        chunk := least(chunk * 4, in_ready - ready + 8, greatest((in_free - bytes) / (1 + p.size), 2));
    END LOOP;
    IF shared IS NOT NULL AND low IS NOT NULL THEN
        PERFORM mq.add_range(in_home, in_shard, shared, low, high);
    END IF;
END
$$;

-- Copies messages in the order of their offsets until in_limit are deliverable, unless the shard has one
-- that is due. Returns true if it has locked the shard.
CREATE OR REPLACE FUNCTION mq.fetch(in_home text, in_shard text, in_limit int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    s      record;
    c      record;
    done   record;
    last   int8;  -- all offsets up to this one have committed
    bound  int8;
    ready  int4 := 0;
    copied int4 := 0;
    total  int8 := 0;
    steps  int4 := 0;
BEGIN
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND shard = in_shard AND next_offset IS NOT NULL
        ORDER BY next_offset LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    SELECT messages, (max_messages - 1) / shards + 1 - messages - dead AS room,
           least((max_bytes - 1) / shards + 1 - bytes, 2097152) AS free INTO s
        FROM mq.shard WHERE home = in_home AND shard = in_shard;
    IF s.messages > 0 AND mq.has_due(in_home, in_shard, t) THEN
        RETURN false;
    ELSIF (s.room <= 0 OR s.free <= 0) AND s.messages = 0 THEN
        RAISE EXCEPTION 'subscription % is full of dead letters', substring(in_shard, 5) USING ERRCODE = '53400',
            HINT = format('run `dbos queue redrive %1$s` or `dbos queue purge --dead %1$s`', split_part(in_shard, '/', 1));
    ELSIF s.room <= 0 OR s.free <= 0 THEN
        RETURN false;
    END IF;
    PERFORM 1 FROM mq.shard WHERE home = in_home AND shard = in_shard FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_shard);
    END IF;
    SELECT last_offset INTO last FROM mq.stream WHERE home = in_home;
    WHILE ready < in_limit AND copied < s.room AND total < s.free AND steps < 2 * in_limit + 500 LOOP
        SELECT topic, next_offset INTO c FROM mq.topic_cursor
            WHERE home = in_home AND shard = in_shard AND next_offset <= last ORDER BY next_offset LIMIT 1;
        EXIT WHEN NOT FOUND;
        -- A publisher locks cursors in another order, so only the first one is waited for.
        IF steps = 0 THEN
            PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND topic = c.topic AND shard = in_shard FOR UPDATE;
        ELSE
            PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND topic = c.topic AND shard = in_shard
                FOR UPDATE SKIP LOCKED;
        END IF;
        EXIT WHEN NOT FOUND;
        SELECT next_offset INTO bound FROM mq.topic_cursor
            WHERE home = in_home AND shard = in_shard AND next_offset > c.next_offset ORDER BY next_offset LIMIT 1;
        SELECT * INTO done FROM mq.copy_topic(in_home, in_shard, c.topic, c.next_offset, least(bound - 1, last), t,
                                              in_limit - ready, s.room - copied, s.free - total, 2 * in_limit + 500 - steps);
        ready := ready + done.ready;
        copied := copied + done.copied;
        total := total + done.bytes;
        steps := steps + done.steps + 1;
        UPDATE mq.topic_cursor SET next_offset = done.next, missed = missed + done.stale
            WHERE home = in_home AND topic = c.topic AND shard = in_shard;
    END LOOP;
    UPDATE mq.shard SET sent = sent + copied, messages = messages + copied, bytes = bytes + total
        WHERE home = in_home AND shard = in_shard;
    RETURN true;
END
$$;

-- The offset of a topic's first message from in_offset and in_time on, by bisection.
CREATE OR REPLACE FUNCTION mq.first_offset(in_home text, in_topic text, in_offset int8, in_time timestamptz)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    low    int8 := greatest(in_offset, 0);
    high   int8 := low;
    middle int8;
    p      record;
BEGIN
    IF in_time IS NOT NULL THEN
        SELECT last_offset + 1 INTO high FROM mq.stream WHERE home = in_home;
    END IF;
    WHILE low < high LOOP
        middle := (low + high) / 2;
        SELECT id, sent_at INTO p FROM mq.publication WHERE home = in_home AND topic = in_topic AND id >= middle
            ORDER BY id LIMIT 1;
        IF p.sent_at < in_time THEN
            low := p.id + 1;
        ELSE
            high := middle;
        END IF;
    END LOOP;
    RETURN (SELECT id FROM mq.publication WHERE home = in_home AND topic = in_topic AND id >= low ORDER BY id LIMIT 1);
END
$$;

-- As mq.first_offset, for a cursor that is at in_unread. It skips the messages that are older than the
-- retention and are only kept for another group.
CREATE OR REPLACE FUNCTION mq.start_offset(in_home text, in_topic text, in_offset int8, in_time timestamptz, in_unread int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    first  int8 := mq.first_offset(in_home, in_topic, in_offset, in_time);
    oldest timestamptz;
BEGIN
    SELECT clock_timestamp() - retention_s * interval '1 second' INTO oldest FROM mq.topic
        WHERE home = in_home AND topic = in_topic;
    PERFORM 1 FROM mq.publication WHERE home = in_home AND topic = in_topic AND id = first AND sent_at < oldest;
    IF NOT FOUND OR first >= in_unread THEN
        RETURN first;
    END IF;
    RETURN least(in_unread, mq.first_offset(in_home, in_topic, first, oldest));
END
$$;

-- Makes a subscription continue at an offset or a time, or with new messages if both are NULL. Its
-- open deliveries end, and its dead letters stay.
CREATE OR REPLACE FUNCTION mq.replay(in_name text, in_offset int8 DEFAULT NULL, in_time timestamptz DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    queue text := 'sub:' || in_name;
    name  text;
    own   text;
    last  int8;
BEGIN
    FOR name IN SELECT * FROM mq.shards_of(queue) LOOP
        own := mq.home(name);
        IF own <> 'sub' AND in_offset > 0 THEN
            RAISE EXCEPTION 'a topic with several shards has no order of offsets' USING ERRCODE = '22023',
                HINT = 'start at a time, or at offset 0 for all messages';
        END IF;
        PERFORM mq.lock_shard(own, name);
        SELECT last_offset INTO last FROM mq.stream WHERE home = own FOR UPDATE;
        IF in_offset > last + 1 THEN
            RAISE EXCEPTION 'offset % is in the future: the last one is %', in_offset, last USING ERRCODE = '22023';
        ELSIF in_time > clock_timestamp() THEN
            RAISE EXCEPTION 'the time % is in the future', in_time USING ERRCODE = '22023';
        END IF;
        UPDATE mq.topic_cursor
            SET next_offset = CASE WHEN in_offset IS NOT NULL OR in_time IS NOT NULL
                                   THEN mq.start_offset(own, topic, in_offset, in_time, next_offset) END
            WHERE home = own AND shard = name;
    END LOOP;
    PERFORM mq.purge(queue);
END
$$;

-- Creates a subscription, which is then the queue `sub:NAME`. It starts as mq.replay says. With
-- in_idle_s it is temporary. Returns false, with no change, if it exists with the same pattern.
CREATE OR REPLACE FUNCTION mq.subscribe(in_name text, in_pattern text, in_offset int8 DEFAULT NULL,
                                        in_time timestamptz DEFAULT NULL, in_idle_s float8 DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    name  text := 'sub:' || in_name;
    count int4;
    other text;
    width int4;
    own   text;
BEGIN
    PERFORM mq.check_name('subscription', in_name);
    PERFORM mq.check_range('the idle time in seconds', in_idle_s, 0.1, 1e9);
    IF in_pattern IS NULL OR length(in_pattern) > 200
       OR in_pattern !~ '^(([A-Za-z0-9_-]+|\*)\.)*([A-Za-z0-9_-]+|\*|>)$' THEN
        RAISE EXCEPTION 'invalid pattern "%"', left(in_pattern, 200) USING ERRCODE = '22023',
            HINT = 'use the name of a topic, in which * may stand for one part and a final > for the rest: orders.*.paid';
    END IF;
    SELECT subscriptions INTO count FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    SELECT pattern INTO other FROM mq.shard WHERE home = 'sub' AND shard = name;
    IF other = in_pattern THEN
        RETURN false;
    ELSIF FOUND THEN
        RAISE EXCEPTION 'subscription % exists with the pattern %', in_name, other USING ERRCODE = '55000',
            HINT = 'choose another name, or remove it with `dbos topic unsubscribe`';
    ELSIF count >= 1000 THEN
        RAISE EXCEPTION 'there are 1000 subscriptions, which is the limit' USING ERRCODE = '54000',
            HINT = 'remove some with `dbos topic unsubscribe`';
    END IF;
    -- A topic with several shards matches only its own name, and gives the subscription its shards.
    width := coalesce((SELECT shards FROM mq.topic_shard WHERE home = 'sub' AND topic = in_pattern), 1);
    FOR n IN 0 .. width - 1 LOOP
        own := mq.topic_home(n);
        UPDATE mq.stream SET subscriptions = subscriptions + 1 WHERE home = own;
        INSERT INTO mq.shard (home, shard, queue, number, shards, pattern, idle_s, expires_at)
            VALUES (own, mq.shard_name(name, n), name, n, width, in_pattern, in_idle_s,
                    mq.after(clock_timestamp(), in_idle_s));
        INSERT INTO mq.topic_cursor (home, topic, shard)
            SELECT own, topic, mq.shard_name(name, n) FROM mq.topic
            WHERE home = own AND mq.matches(in_pattern, topic)
              AND (topic = in_pattern OR topic NOT IN (SELECT h.topic FROM mq.topic_shard h WHERE h.home = own));
    END LOOP;
    PERFORM mq.replay(in_name, in_offset, in_time);
    RETURN true;
END
$$;

-- Removes a subscription. A durable one must have no message and no dead letter.
CREATE OR REPLACE FUNCTION mq.unsubscribe(in_name text) RETURNS void LANGUAGE sql AS $$
    SELECT mq.drop_queue('sub:' || in_name, (SELECT idle_s IS NOT NULL FROM mq.shard WHERE home = 'sub' AND shard = 'sub:' || in_name))
$$;
