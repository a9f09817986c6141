-- Creating, changing and removing topics, and their retention. These functions reach all shards of a topic.

CREATE OR REPLACE FUNCTION mq.homes_of(in_topic text) RETURNS SETOF text LANGUAGE sql AS $$
    SELECT mq.topic_home(n)
    FROM generate_series(0, coalesce((SELECT shards FROM mq.topic_shard WHERE home = 'sub' AND topic = in_topic), 1) - 1) n
$$;

-- Returns false if the topic exists. It then gets the settings that are not NULL.
CREATE OR REPLACE FUNCTION mq.create_topic(in_topic text, in_retention_s float8 DEFAULT NULL,
                                           in_max_messages int8 DEFAULT NULL, in_max_bytes int8 DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    created bool := mq.open_topic('sub', in_topic);
    homes   text[] := ARRAY(SELECT * FROM mq.homes_of(in_topic));
    own     text;
BEGIN
    PERFORM mq.check_range('the retention in seconds', in_retention_s, 0.001, 1e9);
    PERFORM mq.check_range('the number of messages', in_max_messages, 1, 1e12);
    PERFORM mq.check_range('the number of bytes', in_max_bytes, 1, 1e14);
    FOREACH own IN ARRAY homes LOOP
        PERFORM 1 FROM mq.stream WHERE home = own FOR UPDATE;
        UPDATE mq.topic SET retention_s = coalesce(in_retention_s, retention_s),
                            max_bytes = coalesce((in_max_bytes - 1) / cardinality(homes) + 1, max_bytes),
                            max_messages = coalesce((in_max_messages - 1) / cardinality(homes) + 1, max_messages)
            WHERE home = own AND topic = in_topic;
        PERFORM mq.trim_topic(own, in_topic);
    END LOOP;
    RETURN created;
END
$$;

-- Gives a topic that this transaction has created its further shards. Each takes an equal share of the limits.
CREATE OR REPLACE FUNCTION mq.spread_topic(in_topic text, in_shards int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    other text;
    k     record;
    own   text;
BEGIN
    SELECT queue INTO other FROM mq.shard WHERE home = 'sub' AND pattern = in_topic AND shards < in_shards LIMIT 1;
    IF FOUND THEN
        RAISE EXCEPTION 'subscription % names topic %, and has fewer shards', substring(other, 5), in_topic
            USING ERRCODE = '55000', HINT = 'remove it with `dbos topic unsubscribe`, and subscribe after the topic exists';
    END IF;
    DELETE FROM mq.topic_cursor WHERE home = 'sub' AND topic = in_topic;
    UPDATE mq.topic SET max_messages = (max_messages - 1) / in_shards + 1, max_bytes = (max_bytes - 1) / in_shards + 1
        WHERE home = 'sub' AND topic = in_topic RETURNING max_messages, max_bytes INTO k;
    FOR n IN 0 .. in_shards - 1 LOOP
        own := mq.topic_home(n);
        IF n > 0 THEN
            -- The offsets of different homes never meet, and stay below 2^53, which a double holds exactly.
            INSERT INTO mq.stream (home, last_offset, topics) VALUES (own, n * 100000000000000, 1)
                ON CONFLICT (home) DO UPDATE SET topics = stream.topics + 1;
            INSERT INTO mq.topic (home, topic, max_messages, max_bytes) VALUES (own, in_topic, k.max_messages, k.max_bytes);
        END IF;
        INSERT INTO mq.topic_shard (home, topic, shards) VALUES (own, in_topic, in_shards);
        INSERT INTO mq.topic_cursor (home, topic, shard)
            SELECT own, in_topic, shard FROM mq.shard WHERE home = own AND pattern = in_topic;
    END LOOP;
END
$$;

-- As mq.create_topic, for a topic that spreads over partitions. The number of its shards cannot change.
CREATE OR REPLACE FUNCTION mq.create_sharded_topic(in_topic text, in_shards int4, in_retention_s float8 DEFAULT NULL,
                                                   in_max_messages int8 DEFAULT NULL, in_max_bytes int8 DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    created bool := mq.open_topic('sub', in_topic);
    width   int8;
BEGIN
    PERFORM mq.check_range('the number of shards', coalesce(in_shards, 0), 1, 64);
    IF created AND in_shards > 1 THEN
        PERFORM mq.spread_topic(in_topic, in_shards);
    END IF;
    SELECT count(*) INTO width FROM mq.homes_of(in_topic);
    IF width <> in_shards THEN
        RAISE EXCEPTION 'topic % exists with % shard(s), and their number cannot change', in_topic, width
            USING ERRCODE = '55000';
    END IF;
    PERFORM mq.create_topic(in_topic, in_retention_s, in_max_messages, in_max_bytes);
    RETURN created;
END
$$;

-- Removes a topic. Without in_force, it must have no messages.
CREATE OR REPLACE FUNCTION mq.drop_topic(in_topic text, in_force bool DEFAULT false) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    own  text;
    held int8;
BEGIN
    PERFORM 1 FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    FOREACH own IN ARRAY ARRAY(SELECT * FROM mq.homes_of(in_topic)) LOOP
        UPDATE mq.stream SET topics = topics - 1 WHERE home = own;
        DELETE FROM mq.topic WHERE home = own AND topic = in_topic RETURNING messages INTO held;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'no such topic: %', left(in_topic, 200) USING ERRCODE = 'P0002',
                HINT = '`dbos topic list` shows the topics';
        ELSIF held > 0 AND in_force IS NOT TRUE THEN
            RAISE EXCEPTION 'topic % has messages', in_topic USING ERRCODE = '55000', HINT = 'force the removal (--force)';
        END IF;
        DELETE FROM mq.topic_shard WHERE home = own AND topic = in_topic;
        DELETE FROM mq.topic_cursor WHERE home = own AND topic = in_topic;
        DELETE FROM mq.publication WHERE home = own AND topic = in_topic;
        DELETE FROM mq.dedup WHERE home = own AND scope = 'topic:' || in_topic;
    END LOOP;
END
$$;

-- Trims the topic of this home that has been due the longest. Returns false if none is due.
CREATE OR REPLACE FUNCTION mq.trim_due(in_home text) RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t    timestamptz := clock_timestamp();
    name text;
BEGIN
    SELECT topic INTO name FROM mq.topic WHERE home = in_home AND trim_at <= t ORDER BY trim_at LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM 1 FROM mq.stream WHERE home = in_home FOR UPDATE;
    PERFORM mq.trim_topic(in_home, name);
    RETURN true;
END
$$;

-- True if a subscriber is working on a message of this shard, or has used it within its idle time.
CREATE OR REPLACE FUNCTION mq.is_in_use(in_home text, in_shard text, in_at timestamptz) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    RETURN EXISTS (SELECT 1 FROM mq.shard WHERE home = in_home AND shard = in_shard AND expires_at > in_at)
        OR EXISTS (SELECT 1 FROM mq.message WHERE home = in_home AND shard = in_shard AND leased_until > in_at);
END
$$;

-- The other homes are subqueries, so that the call stays in its partition unless a topic has shards.
CREATE OR REPLACE FUNCTION mq.maintain_at(in_home text) RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t       timestamptz := clock_timestamp();
    name    text;
    width   int4;
    is_used bool;
BEGIN
    SELECT shard, shards INTO name, width FROM mq.shard WHERE home = in_home AND expires_at <= t AND number = 0
        ORDER BY expires_at LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        is_used := mq.is_in_use(in_home, name, t);
        FOR n IN 1 .. width - 1 LOOP
            is_used := is_used OR mq.is_in_use((SELECT mq.topic_home(n)), mq.shard_name(name, n), t);
        END LOOP;
        IF is_used THEN
            UPDATE mq.shard SET expires_at = mq.after(t, idle_s) WHERE home = in_home AND shard = name;
            RETURN true;
        END IF;
        PERFORM mq.drop_shard(in_home, name);
        FOR n IN 1 .. width - 1 LOOP
            PERFORM mq.drop_shard((SELECT mq.topic_home(n)), mq.shard_name(name, n));
        END LOOP;
        RETURN true;
    ELSIF mq.trim_due(in_home) THEN
        RETURN true;
    END IF;
    SELECT coalesce(max(shards), 1) INTO width FROM mq.topic_shard WHERE home = in_home;
    FOR n IN 1 .. width - 1 LOOP
        IF mq.trim_due((SELECT mq.topic_home(n))) THEN
            RETURN true;
        END IF;
    END LOOP;
    RETURN false;
END
$$;

-- Does one step of retention: removes an idle temporary subscription, or trims a topic. Returns false
-- if there was nothing to do. Any client may call it at any time.
CREATE OR REPLACE FUNCTION mq.maintain() RETURNS bool LANGUAGE sql AS $$
    SELECT mq.maintain_at('sub')
$$;
