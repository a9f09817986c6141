-- Publishing to topics, and trimming them. in_home is 'sub', or the home of a topic's shard.

-- True if a subscription gets a topic's messages. The access rules replace this function.
CREATE OR REPLACE FUNCTION mq.is_fed(in_home text, in_shard text, in_topic text) RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN true;
END
$$;

-- In a pattern, `*` stands for one part of a name, and a final `>` for one or more.
CREATE OR REPLACE FUNCTION mq.matches(in_pattern text, in_topic text) RETURNS bool LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    part text;
    n    int4 := 0;
BEGIN
    FOREACH part IN ARRAY string_to_array(in_pattern, '.') LOOP
        n := n + 1;
        IF split_part(in_topic, '.', n) = '' OR part NOT IN ('*', '>', split_part(in_topic, '.', n)) THEN
            RETURN false;
        END IF;
    END LOOP;
    RETURN part = '>' OR split_part(in_topic, '.', n + 1) = '';
END
$$;

-- Locks the stream, and creates the topic if it is new. Returns true in that case.
CREATE OR REPLACE FUNCTION mq.open_topic(in_home text, in_topic text) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    count int4;
BEGIN
    SELECT topics INTO count FROM mq.stream WHERE home = in_home FOR UPDATE;
    PERFORM 1 FROM mq.topic WHERE home = in_home AND topic = in_topic;
    IF FOUND THEN
        RETURN false;
    END IF;
    PERFORM mq.check_name('topic', in_topic);
    IF in_home IS DISTINCT FROM 'sub' THEN
        RAISE EXCEPTION 'topic % has no shard in %', in_topic, left(in_home, 200) USING ERRCODE = 'P0002',
            HINT = '`dbos topic list` shows the topics';
    ELSIF count >= 10000 THEN
        RAISE EXCEPTION 'there are 10000 topics, which is the limit' USING ERRCODE = '54000',
            HINT = 'remove some with `dbos topic rm`';
    END IF;
    UPDATE mq.stream SET topics = topics + 1 WHERE home = in_home;
    INSERT INTO mq.topic (home, topic) VALUES (in_home, in_topic);
    INSERT INTO mq.topic_cursor (home, topic, shard)
        SELECT in_home, in_topic, shard FROM mq.shard
        WHERE home = in_home AND pattern IS NOT NULL AND mq.matches(pattern, in_topic);
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION mq.count_from(in_offsets int8[], in_first int8) RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT count(*) FROM unnest(in_offsets) o WHERE o >= in_first
$$;

-- The durable group that is furthest behind in a topic, and its first unread offset. NULL if none is behind.
CREATE OR REPLACE FUNCTION mq.slowest_group(in_home text, in_topic text, OUT name text, OUT first int8)
LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    FOR c IN SELECT shard, next_offset FROM mq.topic_cursor
             WHERE home = in_home AND topic = in_topic AND next_offset IS NOT NULL ORDER BY next_offset LOOP
        SELECT substring(queue, 5) INTO name FROM mq.shard WHERE home = in_home AND shard = c.shard AND idle_s IS NULL;
        -- A group without the right to receive must not stop the publishers.
        IF FOUND AND mq.is_fed(in_home, c.shard, in_topic) THEN
            first := c.next_offset;
            RETURN;
        END IF;
    END LOOP;
    name := NULL;
END
$$;

-- Raises an error if a durable group keeps a topic above its limits.
CREATE OR REPLACE FUNCTION mq.check_topic_room(in_home text, in_topic text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    g record;
BEGIN
    PERFORM 1 FROM mq.topic WHERE home = in_home AND topic = in_topic AND (messages > max_messages OR bytes > max_bytes);
    IF NOT FOUND THEN
        RETURN;
    END IF;
    SELECT * INTO g FROM mq.slowest_group(in_home, in_topic);
    IF g.first <= (SELECT id FROM mq.publication WHERE home = in_home AND topic = in_topic ORDER BY id LIMIT 1) THEN
        RAISE EXCEPTION 'topic % is full of messages that group % has not read', in_topic, g.name USING ERRCODE = '53400',
            HINT = format('run its subscriber, raise the limits with `dbos topic create %s`, or run `dbos topic unsubscribe %s`',
                          in_topic, g.name);
    END IF;
END
$$;

-- Deletes up to 2,000 of the oldest messages that are beyond the topic's retention, and that no durable
-- group still has to copy. Any other subscription counts them as missed. The caller has locked the stream.
CREATE OR REPLACE FUNCTION mq.trim_topic(in_home text, in_topic text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    k      record;
    p      record;
    last   int8 := 0;
    count  int4 := 0;
    freed  int8 := 0;
    next   timestamptz;
    gone   int8[] := '{}';
    held   int8;
BEGIN
    SELECT first INTO held FROM mq.slowest_group(in_home, in_topic);
    SELECT * INTO k FROM mq.topic WHERE home = in_home AND topic = in_topic;
    LOOP
        SELECT id, size, sent_at INTO p FROM mq.publication WHERE home = in_home AND topic = in_topic AND id > last
            ORDER BY id LIMIT 1;
        next := mq.after(p.sent_at, k.retention_s);
        EXIT WHEN next IS NULL;
        IF k.messages - count > k.max_messages OR k.bytes - freed > k.max_bytes THEN
            next := t;
        END IF;
        EXIT WHEN next > t OR count = 2000;
        IF p.id >= held THEN
            next := mq.after(t, least(k.retention_s, 60));
            EXIT;
        END IF;
        DELETE FROM mq.publication WHERE home = in_home AND topic = in_topic AND id = p.id;
        last := p.id;
        count := count + 1;
        freed := freed + p.size;
        gone := gone || p.id;
    END LOOP;
    IF count > 0 THEN
        UPDATE mq.topic_cursor c
            SET missed = c.missed + CASE WHEN c.next_offset <= gone[1] THEN count
                                         ELSE mq.count_from(gone, c.next_offset) END
            WHERE c.home = in_home AND c.topic = in_topic AND c.next_offset <= last;
    END IF;
    UPDATE mq.topic SET messages = messages - count, bytes = bytes - freed, trim_at = next
        WHERE home = in_home AND topic = in_topic;
END
$$;

CREATE OR REPLACE FUNCTION mq.publish_at(in_home text, in_topic text, in_payloads bytea[], in_headers jsonb, in_key text,
                                         in_dedup_keys text[])
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    total   int8 := mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    extra   int4 := coalesce(octet_length(in_headers::text), 0) + coalesce(octet_length(in_key), 0);
    last    int8;
    room    int8;
    width   int4;
    t       timestamptz;
    content bytea;
    first   int8;
    n       int4 := 0;
    added   int4 := 0;
    is_due  bool;
BEGIN
    SELECT last_offset INTO last FROM mq.stream WHERE home = in_home FOR UPDATE;
    SELECT max_bytes INTO room FROM mq.topic WHERE home = in_home AND topic = in_topic;
    IF NOT FOUND THEN
        PERFORM mq.open_topic(in_home, in_topic);
        SELECT max_bytes INTO room FROM mq.topic WHERE home = in_home AND topic = in_topic;
    ELSIF in_key IS NOT NULL OR in_dedup_keys[1] IS NOT NULL OR cardinality(in_dedup_keys) > 1 THEN
        SELECT shards INTO width FROM mq.topic_shard WHERE home = in_home AND topic = in_topic;
    END IF;
    t := clock_timestamp();
    FOREACH content IN ARRAY in_payloads LOOP
        n := n + 1;
        IF total > room AND octet_length(content) + extra > room THEN
            RAISE EXCEPTION 'the message is larger than the % bytes that topic % keeps', room, in_topic USING ERRCODE = '54000';
        ELSIF width IS NOT NULL AND mq.topic_home(mq.shard_number(coalesce(in_key, in_dedup_keys[n]), width)) <> in_home THEN
            RAISE EXCEPTION 'the key of a message belongs to another shard of topic %', in_topic USING ERRCODE = '55000',
                HINT = 'publish with mq.publish or mq.publish_batch, or with a newer client';
        END IF;
        id := last + added + 1;
        first := CASE WHEN in_dedup_keys[n] IS NOT NULL
                      THEN mq.deduplicate(in_home, 'topic:' || in_topic, in_dedup_keys[n], id, 600) END;
        duplicate := first IS NOT NULL;
        IF duplicate THEN
            id := first;
            total := total - octet_length(content) - extra;
        ELSE
            INSERT INTO mq.publication (home, topic, id, size, sent_at, key, headers, payload)
                VALUES (in_home, in_topic, last + added + 1, octet_length(content) + extra, t, in_key, in_headers, content);
            added := added + 1;
        END IF;
        RETURN NEXT;
    END LOOP;
    IF added = 0 THEN
        RETURN;
    END IF;
    UPDATE mq.stream SET last_offset = last + added WHERE home = in_home;
    -- The lock keeps mq.fetch from finding a cursor at its end before these messages commit.
    PERFORM 1 FROM mq.topic_cursor WHERE home = in_home AND topic = in_topic FOR UPDATE;
    UPDATE mq.topic_cursor SET next_offset = last + 1 WHERE home = in_home AND topic = in_topic AND next_offset IS NULL;
    UPDATE mq.topic SET published = published + added, messages = messages + added, bytes = bytes + total,
                        trim_at = coalesce(trim_at, mq.after(t, retention_s))
        WHERE home = in_home AND topic = in_topic
        RETURNING trim_at <= t OR messages > max_messages OR bytes > max_bytes INTO is_due;
    IF is_due THEN
        PERFORM mq.trim_topic(in_home, in_topic);
        PERFORM mq.check_topic_room(in_home, in_topic);
    END IF;
END
$$;

-- Publishes to the shard of the key, or else of each deduplication key, or else to any. in_home is 'sub'.
CREATE OR REPLACE FUNCTION mq.publish_any(in_home text, in_topic text, in_payloads bytea[], in_headers jsonb, in_key text,
                                          in_dedup_keys text[])
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql AS $$
DECLARE
    width  int4;
    chosen int4;
BEGIN
    SELECT shards INTO width FROM mq.topic_shard WHERE home = in_home AND topic = in_topic;
    IF NOT FOUND THEN
        RETURN QUERY SELECT * FROM mq.publish_at(in_home, in_topic, in_payloads, in_headers, in_key, in_dedup_keys);
        RETURN;
    END IF;
    -- A shard's home is a subquery below, so that a topic of one shard stays in its partition.
    chosen := coalesce(mq.shard_number(in_key, width), floor(random() * width)::int4);
    IF in_key IS NOT NULL OR in_dedup_keys IS NULL THEN
        RETURN QUERY SELECT * FROM mq.publish_at((SELECT mq.topic_home(chosen)), in_topic, in_payloads, in_headers, in_key,
                                                 in_dedup_keys);
        RETURN;
    END IF;
    PERFORM mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    FOR n IN 1 .. cardinality(in_payloads) LOOP
        RETURN QUERY SELECT * FROM mq.publish_at(
            (SELECT mq.topic_home(coalesce(mq.shard_number(in_dedup_keys[n], width), chosen))), in_topic,
            ARRAY[in_payloads[n]], in_headers, NULL, ARRAY[in_dedup_keys[n]]);
    END LOOP;
END
$$;

-- Publishes several messages in one transaction. Returns a row for each; the id is its offset.
CREATE OR REPLACE FUNCTION mq.publish_batch(in_topic text, in_payloads bytea[], in_headers jsonb DEFAULT NULL,
                                            in_key text DEFAULT NULL, in_dedup_keys text[] DEFAULT NULL)
RETURNS TABLE (id int8, duplicate bool) LANGUAGE sql AS $$
    SELECT * FROM mq.publish_any('sub', in_topic, in_payloads, in_headers, in_key, in_dedup_keys)
$$;

-- Publishes one message and returns its offset.
CREATE OR REPLACE FUNCTION mq.publish(in_topic text, in_payload bytea, in_headers jsonb DEFAULT NULL,
                                      in_key text DEFAULT NULL, in_dedup_key text DEFAULT NULL)
RETURNS int8 LANGUAGE sql AS $$
    SELECT id FROM mq.publish_any('sub', in_topic, ARRAY[in_payload], in_headers, in_key, ARRAY[in_dedup_key])
$$;
