-- Subscriptions. A receive copies messages from the topics into the subscription's shard, where they
-- are leased and acknowledged like those of a queue. in_home is always 'sub'.

-- Copies messages in the order of their offsets until in_limit are deliverable, unless the shard has one
-- that is due. Returns true if it has locked the shard.
CREATE OR REPLACE FUNCTION mq.fetch(in_home text, in_shard text, in_limit int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    s      record;
    c      record;
    p      record;
    last   int8;  -- all offsets up to this one have committed
    bound  int8;
    oldest timestamptz;
    is_due bool;
    ready  int4 := 0;
    copied int4 := 0;
    total  int8 := 0;
    steps  int4 := 0;
    stale  int4;  -- messages of the current topic that are older than its retention
BEGIN
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND shard = in_shard AND next_offset IS NOT NULL
        ORDER BY next_offset LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM 1 FROM mq.message WHERE home = in_home AND shard = in_shard AND due_at <= t
        ORDER BY due_at LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        RETURN false;
    END IF;
    SELECT messages, max_messages - messages - dead AS room, max_bytes - bytes AS free INTO s
        FROM mq.shard WHERE home = in_home AND shard = in_shard;
    IF (s.room <= 0 OR s.free <= 0) AND s.messages = 0 THEN
        RAISE EXCEPTION 'subscription % is full of dead letters', substring(in_shard, 5) USING ERRCODE = '53400',
            HINT = format('run `dbos queue redrive %s` or `dbos queue purge --dead %s`', in_shard, in_shard);
    ELSIF s.room <= 0 OR s.free <= 0 THEN
        RETURN false;
    END IF;
    PERFORM mq.lock_shard(in_home, in_shard);
    SELECT last_offset INTO last FROM mq.stream WHERE home = in_home;
    WHILE ready < in_limit AND copied < s.room AND total < least(s.free, 2097152) AND steps < 2 * in_limit + 500 LOOP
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
        bound := least(bound - 1, last);
        SELECT mq.after(t, -retention_s) INTO oldest FROM mq.topic WHERE home = in_home AND topic = c.topic;
        stale := 0;
        LOOP
            steps := steps + 1;
            SELECT * INTO p FROM mq.publication WHERE home = in_home AND topic = c.topic AND id >= c.next_offset
                ORDER BY id LIMIT 1;
            EXIT WHEN NOT FOUND OR p.id > bound OR ready = in_limit OR copied = s.room
                      OR total >= least(s.free, 2097152) OR steps > 2 * in_limit + 500;
            is_due := CASE WHEN p.sent_at > oldest THEN
                mq.store(in_home, in_shard, p.id, p.key, p.size, p.sent_at, t, NULL, c.topic, p.headers, p.payload) END;
            IF is_due IS NOT NULL THEN
                ready := ready + is_due::int4;
                copied := copied + 1;
                total := total + p.size;
            ELSIF p.sent_at <= oldest THEN
                stale := stale + 1;
            END IF;
            c.next_offset := p.id + 1;
        END LOOP;
        UPDATE mq.topic_cursor SET next_offset = p.id, missed = missed + stale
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

-- Makes a subscription continue at an offset or a time, or with new messages if both are NULL. Its
-- open deliveries end, and its dead letters stay.
CREATE OR REPLACE FUNCTION mq.replay(in_name text, in_offset int8 DEFAULT NULL, in_time timestamptz DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text := 'sub:' || in_name;
    last int8;
BEGIN
    PERFORM mq.lock_shard('sub', name);
    SELECT last_offset INTO last FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    IF in_offset > last + 1 THEN
        RAISE EXCEPTION 'offset % is in the future: the last one is %', in_offset, last USING ERRCODE = '22023';
    ELSIF in_time > clock_timestamp() THEN
        RAISE EXCEPTION 'the time % is in the future', in_time USING ERRCODE = '22023';
    END IF;
    PERFORM mq.purge(name);
    UPDATE mq.topic_cursor
        SET next_offset = CASE WHEN in_offset IS NOT NULL OR in_time IS NOT NULL
                               THEN mq.first_offset('sub', topic, in_offset, in_time) END
        WHERE home = 'sub' AND shard = name;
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
    UPDATE mq.stream SET subscriptions = subscriptions + 1 WHERE home = 'sub';
    INSERT INTO mq.shard (home, shard, queue, pattern, idle_s, expires_at)
        VALUES ('sub', name, name, in_pattern, in_idle_s, mq.after(clock_timestamp(), in_idle_s));
    INSERT INTO mq.topic_cursor (home, topic, shard)
        SELECT 'sub', topic, name FROM mq.topic WHERE home = 'sub' AND mq.matches(in_pattern, topic);
    PERFORM mq.replay(in_name, in_offset, in_time);
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION mq.unsubscribe(in_name text) RETURNS void LANGUAGE sql AS $$
    SELECT mq.drop_shard('sub', 'sub:' || in_name)
$$;
