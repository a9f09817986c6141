-- Receives: oldest first, at most in_limit messages, after waiting up to in_wait_s seconds for the first one.

-- Puts back the rest of a packed batch, with the ids from in_first_id on, in rows of up to in_count messages.
-- Their `more` is never NULL. On PostgreSQL a receiver may not have seen them, and deletes only plain rows by range.
CREATE OR REPLACE FUNCTION msg_store(in_receiver int8, in_first_id int8, in_sender int8, in_sent_at timestamptz,
                                     in_data bytea[], in_count int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    many int4 := cardinality(in_data);
BEGIN
    FOR n IN 1 .. many BY in_count LOOP
        INSERT INTO message (receiver_id, message_id, sender_id, sent_at, data, more)
            VALUES (in_receiver, in_first_id + n - 1, in_sender, in_sent_at, in_data[n],
                    in_data[n + 1 : n + in_count - 1]);
    END LOOP;
END
$$;

-- Reads and deletes in one transaction. Exactly once for callers whose session numbers requests (a retry gets the
-- first attempt's reply again); over a plain connection a lost reply loses its messages: use msg_receive_ack there.
--
-- What is left of a packed batch goes back in rows of in_limit messages, so that the next calls need not split it again.
CREATE OR REPLACE FUNCTION msg_receive(in_receiver int8, in_limit int4, in_wait_s float8)
RETURNS TABLE (message_id int8, sender_id int8, sent_at timestamptz, data bytea) LANGUAGE plpgsql AS $$
DECLARE
    wanted int4 := coalesce(in_limit, 2147483647);
    chunk  int4 := 4;  -- it doubles, so that few packed rows are read in vain
    seen   int4;
    after  int8 := -9223372036854775807;
    plain  int8;       -- the last message that has a plain row
    rest   bytea[];
BEGIN
    <<reading>>
    LOOP
        seen := 0;
        FOR message_id, sender_id, sent_at, data, rest IN
            SELECT q.message_id, q.sender_id, q.sent_at, q.data, q.more FROM message q
            WHERE q.receiver_id = in_receiver AND q.message_id > after
            ORDER BY q.message_id LIMIT least(wanted, chunk) FOR UPDATE
        LOOP
            RETURN NEXT;
            wanted := wanted - 1;
            IF rest IS NULL THEN
                plain := message_id;
            ELSE
                DELETE FROM message q WHERE q.receiver_id = in_receiver AND q.message_id = msg_receive.message_id;
                IF FOUND AND cardinality(rest) > wanted THEN
                    PERFORM msg_store(in_receiver, message_id + wanted + 1, sender_id, sent_at,
                                      rest[wanted + 1 : cardinality(rest)], in_limit);
                END IF;
                FOREACH data IN ARRAY rest LOOP
                    EXIT WHEN wanted = 0;
                    message_id := message_id + 1;
                    wanted := wanted - 1;
                    RETURN NEXT;
                END LOOP;
            END IF;
            EXIT reading WHEN wanted = 0;
            after := message_id;
            seen := seen + 1;
        END LOOP;
        IF seen = 0 AND chunk = 4 THEN
            EXIT WHEN wait_for_change(in_wait_s) IS NOT TRUE;
        ELSE
            EXIT WHEN seen < chunk;
            chunk := chunk * 2;
        END IF;
    END LOOP;
    IF plain IS NOT NULL THEN
        -- Ids commit in order, so every plain row up to the last one read was read.
        DELETE FROM message q WHERE q.receiver_id = in_receiver AND q.message_id <= plain AND q.more IS NULL;
    END IF;
END
$$;

-- Deletes what the caller says it has (ids up to in_ack_up_to; 0 for none) and returns what follows, without deleting
-- it: at least once over any connection, exactly once for a caller that remembers the last id it worked on.
CREATE OR REPLACE FUNCTION msg_receive_ack(in_receiver int8, in_ack_up_to int8, in_limit int4, in_wait_s float8)
RETURNS TABLE (message_id int8, sender_id int8, sent_at timestamptz, data bytea) LANGUAGE plpgsql AS $$
DECLARE
    wanted int4 := coalesce(in_limit, 2147483647);
    chunk  int4 := 2;
    seen   int4;
    after  int8 := -9223372036854775807;
    first  int8;
    tried  int8;
    rest   bytea[];
BEGIN
    DELETE FROM message b WHERE b.receiver_id = in_receiver AND b.message_id <= in_ack_up_to AND b.more IS NULL;
    -- On PostgreSQL, another transaction may split a packed row while this one waits for it. A trigger or a policy may
    -- keep a row.
    LOOP
        SELECT b.message_id INTO first FROM message b
            WHERE b.receiver_id = in_receiver AND b.message_id <= in_ack_up_to AND b.more IS NOT NULL
            ORDER BY b.message_id LIMIT 1;
        EXIT WHEN first IS NULL OR first = tried;
        tried := first;
        FOR first, sender_id, sent_at, rest IN
            DELETE FROM message b WHERE b.receiver_id = in_receiver AND b.message_id <= in_ack_up_to
            RETURNING b.message_id, b.sender_id, b.sent_at,
                      CASE WHEN b.message_id + cardinality(b.more) > in_ack_up_to THEN b.more END
        LOOP
            CONTINUE WHEN rest IS NULL;
            seen := in_ack_up_to - first + 1;
            PERFORM msg_store(in_receiver, in_ack_up_to + 1, sender_id, sent_at, rest[seen : cardinality(rest)],
                              greatest(seen, least(in_limit, 256)));
        END LOOP;
    END LOOP;
    LOOP
        seen := 0;
        FOR message_id, sender_id, sent_at, data, rest IN
            SELECT b.message_id, b.sender_id, b.sent_at, b.data, b.more FROM message b
            WHERE b.receiver_id = in_receiver AND b.message_id > after ORDER BY b.message_id LIMIT least(wanted, chunk)
        LOOP
            RETURN NEXT;
            wanted := wanted - 1;
            IF rest IS NOT NULL THEN
                FOREACH data IN ARRAY rest LOOP
                    EXIT WHEN wanted = 0;
                    message_id := message_id + 1;
                    wanted := wanted - 1;
                    RETURN NEXT;
                END LOOP;
            END IF;
            IF wanted = 0 THEN
                RETURN;
            END IF;
            after := message_id;
            seen := seen + 1;
        END LOOP;
        IF seen = 0 AND chunk = 2 THEN
            EXIT WHEN wait_for_change(in_wait_s) IS NOT TRUE;
        ELSE
            EXIT WHEN seen < chunk;
            chunk := chunk * 2;
        END IF;
    END LOOP;
END
$$;

-- Deletes and returns the rows that begin with one of the next in_limit ids. It leaves a packed batch as it is, so its
-- cost does not grow with the batch. The rows come in any order.
CREATE OR REPLACE FUNCTION msg_take(in_receiver int8, in_limit int4)
RETURNS TABLE (message_id int8, sender_id int8, sent_at timestamptz, data bytea, more bytea[]) LANGUAGE sql AS $$
    DELETE FROM message q
    WHERE q.receiver_id = in_receiver
      AND q.message_id < (SELECT o.message_id FROM message o WHERE o.receiver_id = in_receiver ORDER BY o.message_id LIMIT 1)
                         + coalesce(in_limit, 2147483647)
    RETURNING q.message_id, q.sender_id, q.sent_at, q.data, q.more
$$;

-- Number of messages waiting for one receiver.
CREATE OR REPLACE FUNCTION msg_unread(in_receiver int8) RETURNS int8 LANGUAGE sql AS $$
    SELECT count(*) + coalesce(sum(cardinality(more)), 0) FROM message WHERE receiver_id = in_receiver
$$;
