-- How messages enter and leave a shard. Each function stays in the partition of in_home.

CREATE OR REPLACE FUNCTION mq.lock_shard(in_home text, in_shard text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM mq.shard WHERE home = in_home AND shard = in_shard FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_shard);
    END IF;
END
$$;

-- Stores a message. Returns NULL if its id is taken, and false if it waits behind another with its key.
-- The caller has locked the shard, and counts the message.
CREATE OR REPLACE FUNCTION mq.store(in_home text, in_shard text, in_id int8, in_key text, in_size int4,
                                    in_sent_at timestamptz, in_not_before timestamptz, in_expires_at timestamptz,
                                    in_topic text, in_headers jsonb, in_payload bytea)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    due timestamptz := in_not_before;
BEGIN
    IF in_key IS NOT NULL THEN
        PERFORM id FROM mq.message WHERE home = in_home AND shard = in_shard AND key = in_key ORDER BY id LIMIT 1;
        IF FOUND THEN
            due := NULL;
        END IF;
    END IF;
    INSERT INTO mq.message (home, shard, id, due_at, remove_at, key, size, sent_at, not_before, expires_at, topic,
                            headers, payload)
        VALUES (in_home, in_shard, in_id, due, in_expires_at, in_key, in_size, in_sent_at, in_not_before,
                in_expires_at, in_topic, in_headers, in_payload)
        ON CONFLICT DO NOTHING;
    RETURN CASE WHEN FOUND THEN due IS NOT NULL END;
END
$$;

-- Makes the next message of a key deliverable. The caller has locked the shard and removed the first.
CREATE OR REPLACE FUNCTION mq.advance_key(in_home text, in_shard text, in_key text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    next_id int8;
BEGIN
    SELECT id INTO next_id FROM mq.message WHERE home = in_home AND shard = in_shard AND key = in_key ORDER BY id LIMIT 1;
    UPDATE mq.message SET due_at = not_before WHERE home = in_home AND shard = in_shard AND id = next_id;
END
$$;

-- Removes a message that was not acknowledged. With a reason, it becomes a dead letter. The caller has
-- locked the shard.
CREATE OR REPLACE FUNCTION mq.retire(in_home text, in_shard text, in_id int8, in_reason text, in_expired bool)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    m    record;
    kept int4 := 0;
BEGIN
    DELETE FROM mq.message WHERE home = in_home AND shard = in_shard AND id = in_id RETURNING * INTO m;
    IF NOT FOUND THEN
        RETURN;
    ELSIF m.range_due_at = m.due_at THEN
        PERFORM mq.shrink_ranges(in_home, in_shard, m.due_at, in_id, in_id);
    END IF;
    IF in_reason IS NOT NULL THEN
        -- After a replay, a subscription may have this dead letter already.
        INSERT INTO mq.dead_letter (home, shard, id, key, size, deliveries, sent_at, dead_at, reason, topic, headers, payload)
            VALUES (in_home, in_shard, in_id, m.key, m.size, m.deliveries, m.sent_at, clock_timestamp(),
                    left(in_reason, 1000), m.topic, m.headers, m.payload)
            ON CONFLICT DO NOTHING;
        kept := FOUND::int4;
    END IF;
    IF m.key IS NOT NULL AND m.due_at IS NOT NULL THEN
        PERFORM mq.advance_key(in_home, in_shard, m.key);
    END IF;
    UPDATE mq.shard SET messages = messages - 1, dead = dead + kept, bytes = bytes - m.size * (1 - kept),
                        expired = expired + in_expired::int4, redelivered = redelivered + greatest(m.deliveries - 1, 0)
        WHERE home = in_home AND shard = in_shard;
END
$$;

-- Retires up to 500 messages that have expired or whose last lease has ended. Returns their number,
-- or -1 if it has locked the shard in vain.
CREATE OR REPLACE FUNCTION mq.sweep(in_home text, in_shard text) RETURNS int4
LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t     timestamptz := clock_timestamp();
    m     record;
    swept int4 := 0;
BEGIN
    PERFORM id FROM mq.message WHERE home = in_home AND shard = in_shard AND remove_at <= t ORDER BY remove_at LIMIT 1;
    IF NOT FOUND THEN
        RETURN 0;
    END IF;
    PERFORM mq.lock_shard(in_home, in_shard);
    FOR m IN SELECT id, coalesce(expires_at <= remove_at, false) AS is_expired FROM mq.message
             WHERE home = in_home AND shard = in_shard AND remove_at <= t
             ORDER BY remove_at LIMIT 500 FOR UPDATE SKIP LOCKED LOOP
        PERFORM mq.retire(in_home, in_shard, m.id, CASE WHEN NOT m.is_expired THEN 'the last lease ended' END,
                          m.is_expired);
        swept := swept + 1;
    END LOOP;
    RETURN coalesce(nullif(swept, 0), -1);
END
$$;

-- Returns the id of the message that has in_key, or else gives the key to in_id and returns NULL.
-- The caller has locked the scope.
CREATE OR REPLACE FUNCTION mq.deduplicate(in_home text, in_scope text, in_key text, in_id int8, in_window_s float8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    t     timestamptz := clock_timestamp();
    first int8;
    old   text;
BEGIN
    IF octet_length(in_key) > 256 THEN
        RAISE EXCEPTION 'the deduplication key has % bytes; the limit is 256', octet_length(in_key)
            USING ERRCODE = '54000';
    END IF;
    SELECT CASE WHEN expires_at > t THEN id END INTO first FROM mq.dedup
        WHERE home = in_home AND scope = in_scope AND key = in_key;
    IF first IS NOT NULL THEN
        RETURN first;
    END IF;
    -- Each new key removes up to two old ones.
    FOR old IN SELECT key FROM mq.dedup WHERE home = in_home AND scope = in_scope AND expires_at <= t
               ORDER BY expires_at LIMIT 2 LOOP
        DELETE FROM mq.dedup WHERE home = in_home AND scope = in_scope AND key = old;
    END LOOP;
    INSERT INTO mq.dedup (home, scope, key, id, expires_at) VALUES (in_home, in_scope, in_key, in_id, mq.after(t, in_window_s))
        ON CONFLICT (home, scope, key) DO UPDATE SET id = EXCLUDED.id, expires_at = EXCLUDED.expires_at;
    RETURN NULL;
END
$$;

-- Deletes up to 500 messages and a packed range, or up to 500 dead letters, with ids up to in_last_id.
-- Returns their number. With the greatest possible id, as in mq.purge, it deletes up to 20,000:
-- each call passes over the rows that the earlier calls of its transaction have deleted.
CREATE OR REPLACE FUNCTION mq.purge_at(in_home text, in_shard text, in_dead bool, in_last_id int8)
RETURNS int4 LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    m      record;
    most   int4 := CASE in_last_id WHEN 9223372036854775807 THEN 20000 ELSE 500 END;
    purged int4 := 0;
    freed  int8 := 0;
BEGIN
    PERFORM mq.lock_shard(in_home, in_shard);
    IF in_dead THEN
        FOR m IN SELECT id, size FROM mq.dead_letter WHERE home = in_home AND shard = in_shard AND id <= in_last_id
                 ORDER BY id LIMIT most LOOP
            DELETE FROM mq.dead_letter WHERE home = in_home AND shard = in_shard AND id = m.id;
            purged := purged + 1;
            freed := freed + m.size;
        END LOOP;
        UPDATE mq.shard SET dead = dead - purged, bytes = bytes - freed WHERE home = in_home AND shard = in_shard;
        RETURN purged;
    END IF;
    purged := mq.purge_packed(in_home, in_shard, in_last_id);
    FOR m IN SELECT id, size FROM mq.message WHERE home = in_home AND shard = in_shard AND id <= in_last_id
             ORDER BY id LIMIT most LOOP
        PERFORM mq.retire(in_home, in_shard, m.id, NULL, false);
        purged := purged + 1;
    END LOOP;
    RETURN purged;
END
$$;

-- Moves up to 500 dead letters with ids from in_first_id to in_last_id back into the queue. They keep
-- their ids, and lose their delivery counts and time limits. Returns the ids.
CREATE OR REPLACE FUNCTION mq.redrive_at(in_home text, in_shard text, in_first_id int8, in_last_id int8)
RETURNS SETOF int8 LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    t      timestamptz := clock_timestamp();
    next   int8;
    d      record;
    stored int4;
    total  int8 := 0;
BEGIN
    PERFORM mq.lock_shard(in_home, in_shard);
    FOR next IN SELECT id FROM mq.dead_letter
                WHERE home = in_home AND shard = in_shard AND id BETWEEN in_first_id AND in_last_id
                ORDER BY id LIMIT 500 LOOP
        DELETE FROM mq.dead_letter WHERE home = in_home AND shard = in_shard AND id = next RETURNING * INTO d;
        stored := (mq.store(in_home, in_shard, d.id, d.key, d.size, d.sent_at, t, NULL, d.topic, d.headers, d.payload)
                   IS NOT NULL)::int4;
        UPDATE mq.shard SET dead = dead - 1, messages = messages + stored, bytes = bytes - d.size * (1 - stored)
            WHERE home = in_home AND shard = in_shard;
        RETURN NEXT next;
        total := total + d.size;
        EXIT WHEN total >= 3145728;
    END LOOP;
END
$$;

-- Deletes a shard with all that it holds.
CREATE OR REPLACE FUNCTION mq.drop_shard(in_home text, in_shard text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM mq.lock_shard(in_home, in_shard);
    IF starts_with(in_shard, 'sub:') THEN
        UPDATE mq.stream SET subscriptions = subscriptions - 1 WHERE home = in_home;
        DELETE FROM mq.topic_cursor WHERE home = in_home AND shard = in_shard;
    END IF;
    DELETE FROM mq.message WHERE home = in_home AND shard = in_shard;
    DELETE FROM mq.message_range WHERE home = in_home AND shard = in_shard;
    DELETE FROM mq.dead_letter WHERE home = in_home AND shard = in_shard;
    DELETE FROM mq.dedup WHERE home = in_home AND scope = in_shard;
    DELETE FROM mq.shard WHERE home = in_home AND shard = in_shard;
END
$$;
