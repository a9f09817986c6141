-- For a mailbox whose newest in_count ids, up to in_last_id, are being given to messages: 53400 if more than in_limit would wait
-- then. Whether to try again is the sender's choice.
CREATE OR REPLACE FUNCTION msg_check_room(in_receiver int8, in_count int4, in_last_id int8, in_limit int8) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    -- The ids may have gaps, so the messages are counted, but only if the oldest id allows too many.
    PERFORM 1 FROM message WHERE receiver_id = in_receiver AND message_id <= in_last_id - in_limit LIMIT 1;
    IF in_count > in_limit OR (FOUND AND msg_unread(in_receiver) + in_count > in_limit) THEN
        RAISE EXCEPTION 'the mailbox of % is full: it takes % messages', in_receiver, in_limit
            USING ERRCODE = '53400', HINT = 'send again when its receiver has emptied it, or raise mailbox.message_limit';
    END IF;
END
$$;

-- Sends one message and returns its id, which grows by one with each message of the receiver.
CREATE OR REPLACE FUNCTION msg_send(in_receiver int8, in_sender int8, in_data bytea) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    id   int8;
    most int8;
BEGIN
    UPDATE mailbox SET last_id = last_id + 1 WHERE receiver_id = in_receiver RETURNING last_id, message_limit INTO id, most;
    IF NOT FOUND THEN
        INSERT INTO mailbox (receiver_id, last_id) VALUES (in_receiver, 1)
            ON CONFLICT (receiver_id) DO UPDATE SET last_id = mailbox.last_id + 1
            RETURNING last_id, message_limit INTO id, most;
    END IF;
    IF id > most THEN
        PERFORM 1 FROM message WHERE receiver_id = in_receiver AND message_id <= id - most LIMIT 1;
        IF FOUND OR most = 0 THEN
            PERFORM msg_check_room(in_receiver, 1, id, most);
        END IF;
    END IF;
    INSERT INTO message (receiver_id, message_id, sender_id, data) VALUES (in_receiver, id, in_sender, in_data);
    RETURN id;
END
$$;

-- Sends several messages to one receiver in one transaction. Returns the last one's id; the others have those before it.
CREATE OR REPLACE FUNCTION msg_send_batch(in_receiver int8, in_sender int8, in_data bytea[]) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    box  record;
    many int4 := cardinality(in_data);
BEGIN
    INSERT INTO mailbox (receiver_id, last_id) VALUES (in_receiver, many)
        ON CONFLICT (receiver_id) DO UPDATE SET last_id = mailbox.last_id + many
        RETURNING last_id, message_limit, last_id - many AS old_id INTO box;
    IF box.last_id > box.message_limit THEN
        PERFORM msg_check_room(in_receiver, many, box.last_id, box.message_limit);
    END IF;
    INSERT INTO message (receiver_id, message_id, sender_id, data)
        SELECT in_receiver, box.old_id + n, in_sender, in_data[n] FROM generate_series(1, many) n;
    RETURN box.last_id;
END
$$;

-- As msg_send_batch, but the batch is packed: it is one row, which has the first message's id.
CREATE OR REPLACE FUNCTION msg_send_packed(in_receiver int8, in_sender int8, in_data bytea[]) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    many int4 := cardinality(in_data);
    id   int8;
    most int8;
BEGIN
    IF (many > 1 AND array_lower(in_data, 1) = 1 AND array_position(in_data, NULL) IS NULL) IS NOT TRUE THEN
        -- There is nothing to pack, or the table refuses a NULL.
        RETURN msg_send_batch(in_receiver, in_sender, in_data);
    END IF;
    INSERT INTO mailbox (receiver_id, last_id) VALUES (in_receiver, many)
        ON CONFLICT (receiver_id) DO UPDATE SET last_id = mailbox.last_id + many
        RETURNING last_id, message_limit INTO id, most;
    IF id > most THEN
        PERFORM msg_check_room(in_receiver, many, id, most);
    END IF;
    INSERT INTO message (receiver_id, message_id, sender_id, data, more)
        VALUES (in_receiver, id - many + 1, in_sender, in_data[1], in_data[2 : many]);
    RETURN id;
END
$$;

-- Sends the same message to several receivers in one transaction: to all or to none. Returns the ids, by receiver.
CREATE OR REPLACE FUNCTION msg_broadcast(in_receivers int8[], in_sender int8, in_data bytea)
RETURNS TABLE (receiver_id int8, message_id int8) LANGUAGE sql AS $$
    -- In one order, so that two broadcasts on PostgreSQL do not wait for each other's mailboxes.
    SELECT b.r, msg_send(b.r, in_sender, in_data)
        FROM (SELECT u.r FROM unnest(in_receivers) AS u(r) ORDER BY u.r) b
$$;
