-- Topics: publishing and retention. in_home is always 'sub'.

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
    IF count >= 10000 THEN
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

-- Deletes up to 2,000 of the oldest messages that are beyond the topic's retention. A subscription that
-- has not copied them counts them as missed. The caller has locked the stream.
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
BEGIN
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
    extra   int4 := mq.check_batch(in_payloads, in_headers, in_key, in_dedup_keys);
    last    int8;
    room    int8;
    t       timestamptz;
    content bytea;
    first   int8;
    n       int4 := 0;
    added   int4 := 0;
    total   int8 := 0;
    is_due  bool;
BEGIN
    PERFORM mq.open_topic(in_home, in_topic);
    SELECT last_offset INTO last FROM mq.stream WHERE home = in_home;
    SELECT max_bytes INTO room FROM mq.topic WHERE home = in_home AND topic = in_topic;
    t := clock_timestamp();
    FOREACH content IN ARRAY in_payloads LOOP
        IF octet_length(content) + extra > room THEN
            RAISE EXCEPTION 'the message is larger than the % bytes that topic % keeps', room, in_topic USING ERRCODE = '54000';
        END IF;
        n := n + 1;
        id := last + added + 1;
        first := CASE WHEN in_dedup_keys[n] IS NOT NULL
                      THEN mq.deduplicate(in_home, 'topic:' || in_topic, in_dedup_keys[n], id, 600) END;
        duplicate := first IS NOT NULL;
        IF duplicate THEN
            id := first;
        ELSE
            INSERT INTO mq.publication (home, topic, id, size, sent_at, key, headers, payload)
                VALUES (in_home, in_topic, last + added + 1, octet_length(content) + extra, t, in_key, in_headers, content);
            added := added + 1;
            total := total + octet_length(content) + extra;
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
    END IF;
END
$$;

-- Publishes several messages in one transaction. Returns a row for each; the id is its offset.
CREATE OR REPLACE FUNCTION mq.publish_batch(in_topic text, in_payloads bytea[], in_headers jsonb DEFAULT NULL,
                                            in_key text DEFAULT NULL, in_dedup_keys text[] DEFAULT NULL)
RETURNS TABLE (id int8, duplicate bool) LANGUAGE sql AS $$
    SELECT * FROM mq.publish_at('sub', in_topic, in_payloads, in_headers, in_key, in_dedup_keys)
$$;

-- Publishes one message and returns its offset.
CREATE OR REPLACE FUNCTION mq.publish(in_topic text, in_payload bytea, in_headers jsonb DEFAULT NULL,
                                      in_key text DEFAULT NULL, in_dedup_key text DEFAULT NULL)
RETURNS int8 LANGUAGE sql AS $$
    SELECT id FROM mq.publish_at('sub', in_topic, ARRAY[in_payload], in_headers, in_key, ARRAY[in_dedup_key])
$$;

-- Returns false if the topic exists. It then gets the settings that are not NULL.
CREATE OR REPLACE FUNCTION mq.create_topic(in_topic text, in_retention_s float8 DEFAULT NULL,
                                           in_max_messages int8 DEFAULT NULL, in_max_bytes int8 DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    created bool := mq.open_topic('sub', in_topic);
BEGIN
    PERFORM mq.check_range('the retention in seconds', in_retention_s, 0.001, 1e9);
    PERFORM mq.check_range('the number of messages', in_max_messages, 1, 1e12);
    PERFORM mq.check_range('the number of bytes', in_max_bytes, 1, 1e14);
    UPDATE mq.topic SET retention_s = coalesce(in_retention_s, retention_s), max_bytes = coalesce(in_max_bytes, max_bytes),
                        max_messages = coalesce(in_max_messages, max_messages)
        WHERE home = 'sub' AND topic = in_topic;
    PERFORM mq.trim_topic('sub', in_topic);
    RETURN created;
END
$$;

-- Removes a topic. Without in_force, it must have no messages.
CREATE OR REPLACE FUNCTION mq.drop_topic(in_topic text, in_force bool DEFAULT false) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    held int8;
BEGIN
    UPDATE mq.stream SET topics = topics - 1 WHERE home = 'sub';
    DELETE FROM mq.topic WHERE home = 'sub' AND topic = in_topic RETURNING messages INTO held;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such topic: %', left(in_topic, 200) USING ERRCODE = 'P0002',
            HINT = '`dbos topic list` shows the topics';
    ELSIF held > 0 AND in_force IS NOT TRUE THEN
        RAISE EXCEPTION 'topic % has messages', in_topic USING ERRCODE = '55000', HINT = 'force the removal (--force)';
    END IF;
    DELETE FROM mq.topic_cursor WHERE home = 'sub' AND topic = in_topic;
    DELETE FROM mq.publication WHERE home = 'sub' AND topic = in_topic;
    DELETE FROM mq.dedup WHERE home = 'sub' AND scope = 'topic:' || in_topic;
END
$$;

CREATE OR REPLACE FUNCTION mq.maintain_at(in_home text) RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t    timestamptz := clock_timestamp();
    name text;
BEGIN
    SELECT shard INTO name FROM mq.shard WHERE home = in_home AND expires_at <= t
        ORDER BY expires_at LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        -- A subscriber that is working on a message is not idle.
        PERFORM 1 FROM mq.message WHERE home = in_home AND shard = name AND leased_until > t LIMIT 1;
        IF FOUND THEN
            UPDATE mq.shard SET expires_at = mq.after(t, idle_s) WHERE home = in_home AND shard = name;
        ELSE
            PERFORM mq.drop_shard(in_home, name);
        END IF;
        RETURN true;
    END IF;
    SELECT topic INTO name FROM mq.topic WHERE home = in_home AND trim_at <= t ORDER BY trim_at LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM 1 FROM mq.stream WHERE home = in_home FOR UPDATE;
    PERFORM mq.trim_topic(in_home, name);
    RETURN true;
END
$$;

-- Does one step of retention: removes an idle temporary subscription, or trims a topic. Returns false
-- if there was nothing to do. Any client may call it at any time.
CREATE OR REPLACE FUNCTION mq.maintain() RETURNS bool LANGUAGE sql AS $$
    SELECT mq.maintain_at('sub')
$$;
