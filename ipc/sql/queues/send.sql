-- Sending to queues.

-- Sends a batch to the shard in_home. A duplicate gets the id of the first message with its key.
CREATE OR REPLACE FUNCTION mq.send_at(in_home text, in_payloads bytea[], in_headers jsonb, in_key text,
                                      in_dedup_keys text[], in_delay_s float8, in_ttl_s float8)
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql SET enable_seqscan = off AS $$
DECLARE
    total   int8 := mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    extra   int4 := coalesce(octet_length(in_headers::text), 0) + coalesce(octet_length(in_key), 0);
    many    int4 := cardinality(in_payloads);
    s       record;
    t       timestamptz;
    due     timestamptz;
    expiry  timestamptz;
    payload bytea;
    first   int8;
    n       int4 := 0;
    added   int4 := 0;
BEGIN
    IF in_delay_s IS NOT NULL OR in_ttl_s IS NOT NULL THEN
        PERFORM mq.check_range('the delay in seconds', in_delay_s, 0, 1e9);
        PERFORM mq.check_range('the time to live in seconds', in_ttl_s, 0.001, 1e9);
    END IF;
    SELECT q.sent, q.number, q.shards, q.dedup_window_s, q.packed INTO s FROM mq.shard q
        WHERE q.home = in_home AND q.shard = in_home FOR UPDATE;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_home);
    END IF;
    t := clock_timestamp();
    due := CASE WHEN in_delay_s IS NULL THEN t ELSE mq.after(t, in_delay_s) END;
    expiry := CASE WHEN in_ttl_s IS NOT NULL THEN mq.after(due, in_ttl_s) END;
    IF many > 1 AND in_key IS NULL AND in_dedup_keys IS NULL THEN
        -- No message depends on another, so they form a range.
        first := s.sent * s.shards + s.number + 1;
        id := first - s.shards;
        duplicate := false;
        IF s.packed AND expiry IS NULL AND array_ndims(in_payloads) = 1 AND array_lower(in_payloads, 1) = 1 THEN
            INSERT INTO mq.message_range (home, shard, due_at, last_id, first_id, count, bytes, sent_at, not_before, headers,
                                          payloads)
                VALUES (in_home, in_home, due, id + many * s.shards, first, many, total, t, due, in_headers, in_payloads);
            FOR i IN 1 .. many LOOP
                id := id + s.shards;
                RETURN NEXT;
            END LOOP;
            PERFORM mq.admit(in_home, many, total);
            RETURN;
        END IF;
        FOREACH payload IN ARRAY in_payloads LOOP
            id := id + s.shards;
            INSERT INTO mq.message (home, shard, id, due_at, range_due_at, remove_at, size, sent_at, not_before, expires_at,
                                    headers, payload)
                VALUES (in_home, in_home, id, due, due, expiry, octet_length(payload) + extra, t, due, expiry, in_headers,
                        payload);
            RETURN NEXT;
        END LOOP;
        PERFORM mq.add_range(in_home, in_home, due, first, id);
        PERFORM mq.admit(in_home, many, total);
        RETURN;
    END IF;
    FOREACH payload IN ARRAY in_payloads LOOP
        n := n + 1;
        id := (s.sent + added) * s.shards + s.number + 1;
        IF s.shards > 1 AND mq.shard_number(coalesce(in_key, in_dedup_keys[n]), s.shards) <> s.number THEN
            RAISE EXCEPTION 'the key of a message belongs to another shard than %', in_home USING ERRCODE = '55000';
        END IF;
        first := CASE WHEN in_dedup_keys[n] IS NOT NULL
                      THEN mq.deduplicate(in_home, in_home, in_dedup_keys[n], id, s.dedup_window_s) END;
        duplicate := first IS NOT NULL;
        IF duplicate THEN
            id := first;
            total := total - octet_length(payload) - extra;
        ELSE
            PERFORM mq.store(in_home, in_home, id, in_key, octet_length(payload) + extra, t, due, expiry, NULL,
                             in_headers, payload);
            added := added + 1;
        END IF;
        RETURN NEXT;
    END LOOP;
    IF added > 0 THEN
        PERFORM mq.admit(in_home, added, total);
    END IF;
END
$$;

-- Counts new messages, and refuses them if the shard has no room after a sweep.
CREATE OR REPLACE FUNCTION mq.admit(in_home text, in_messages int4, in_bytes int8) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    s       record;
    is_full bool;
BEGIN
    UPDATE mq.shard SET sent = sent + in_messages, messages = messages + in_messages, bytes = bytes + in_bytes
        WHERE home = in_home AND shard = in_home
        RETURNING (messages + dead - 1) * shards >= max_messages OR (bytes - 1) * shards >= max_bytes INTO is_full;
    WHILE is_full LOOP
        SELECT queue, shards, dead, max_messages, max_bytes, (messages + dead - 1) * shards >= max_messages AS too_many,
               (bytes - 1) * shards >= max_bytes AS too_large INTO s
            FROM mq.shard WHERE home = in_home AND shard = in_home;
        EXIT WHEN NOT (s.too_many OR s.too_large);
        CONTINUE WHEN mq.sweep(in_home, in_home) > 0;
        RAISE EXCEPTION 'queue % is full: it takes %', s.queue,
            CASE WHEN s.too_many THEN s.max_messages::text || ' messages' ELSE s.max_bytes::text || ' bytes' END
            || CASE WHEN s.shards > 1 THEN ', an equal share in each shard' ELSE '' END
            || CASE WHEN s.dead > 0 THEN ', and its dead letters count' ELSE '' END
            USING ERRCODE = '53400',
                  HINT = 'send again when consumers have made room, or raise the limit with `dbos queue create`';
    END LOOP;
END
$$;

-- Sends several messages with the same options in one transaction. Returns a row for each.
CREATE OR REPLACE FUNCTION mq.send_batch(in_queue text, in_payloads bytea[], in_headers jsonb DEFAULT NULL,
                                         in_key text DEFAULT NULL, in_dedup_keys text[] DEFAULT NULL,
                                         in_delay_s float8 DEFAULT NULL, in_ttl_s float8 DEFAULT NULL)
RETURNS TABLE (id int8, duplicate bool) LANGUAGE plpgsql AS $$
DECLARE
    count  int4;
    chosen int4;
BEGIN
    IF starts_with(in_queue, 'sub:') THEN
        RAISE EXCEPTION '% is a subscription: publish to its topic instead', in_queue USING ERRCODE = '42809';
    END IF;
    SELECT s.shards INTO count FROM mq.shard s WHERE s.home = in_queue AND s.shard = in_queue AND s.number = 0;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_queue);
    ELSIF count = 1 THEN
        RETURN QUERY SELECT * FROM mq.send_at(in_queue, in_payloads, in_headers, in_key, in_dedup_keys, in_delay_s, in_ttl_s);
        RETURN;
    END IF;
    -- A shard's name is a subquery below, so that a queue of one shard stays in its partition.
    chosen := coalesce(mq.shard_number(in_key, count), floor(random() * count)::int4);
    IF in_key IS NOT NULL OR in_dedup_keys IS NULL THEN
        RETURN QUERY SELECT * FROM mq.send_at((SELECT mq.shard_name(in_queue, chosen)), in_payloads, in_headers, in_key,
                                              in_dedup_keys, in_delay_s, in_ttl_s);
        RETURN;
    END IF;
    PERFORM mq.batch_bytes(in_payloads, in_headers, in_key, in_dedup_keys);
    FOR n IN 1 .. cardinality(in_payloads) LOOP
        RETURN QUERY SELECT * FROM mq.send_at(
            (SELECT mq.shard_name(in_queue, coalesce(mq.shard_number(in_dedup_keys[n], count), chosen))),
            ARRAY[in_payloads[n]], in_headers, NULL, ARRAY[in_dedup_keys[n]], in_delay_s, in_ttl_s);
    END LOOP;
END
$$;

-- Sends one message and returns its id.
CREATE OR REPLACE FUNCTION mq.send(in_queue text, in_payload bytea, in_headers jsonb DEFAULT NULL, in_key text DEFAULT NULL,
                                   in_dedup_key text DEFAULT NULL, in_delay_s float8 DEFAULT NULL,
                                   in_ttl_s float8 DEFAULT NULL) RETURNS int8 LANGUAGE sql AS $$
    SELECT id FROM mq.send_batch(in_queue, ARRAY[in_payload], in_headers, in_key, ARRAY[in_dedup_key], in_delay_s, in_ttl_s)
$$;
