-- The procedures of ../send.sql and ../receive.sql, for the table message_batch, and the trigger that
-- makes the view `message` writable.

-- Stores messages with the ids from in_first_id on, in rows of up to in_count.
CREATE OR REPLACE FUNCTION msg_store(in_receiver int8, in_first_id int8, in_sender int8, in_sent_at timestamptz,
                                     in_data bytea[], in_count int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    many int4 := cardinality(in_data);
BEGIN
    FOR n IN 1 .. many BY in_count LOOP
        INSERT INTO message_batch (receiver_id, message_id, sender_id, sent_at, data, more)
            VALUES (in_receiver, in_first_id + n - 1, in_sender, in_sent_at, in_data[n],
                    CASE WHEN in_count > 1 AND n < many THEN in_data[n + 1 : n + in_count - 1] END);
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION msg_unread(in_receiver int8) RETURNS int8 LANGUAGE sql AS $$
    SELECT count(*) + coalesce(sum(cardinality(more)), 0) FROM message_batch WHERE receiver_id = in_receiver
$$;

CREATE OR REPLACE FUNCTION msg_check_room(in_receiver int8, in_count int4, in_last_id int8, in_limit int8) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    -- The ids may have gaps, so the messages are counted, but only if the oldest id allows too many.
    PERFORM 1 FROM message_batch WHERE receiver_id = in_receiver AND message_id <= in_last_id - in_limit LIMIT 1;
    IF in_count > in_limit OR (FOUND AND msg_unread(in_receiver) + in_count > in_limit) THEN
        RAISE EXCEPTION 'the mailbox of % is full: it takes % messages', in_receiver, in_limit
            USING ERRCODE = '53400', HINT = 'send again when its receiver has emptied it, or raise mailbox.message_limit';
    END IF;
END
$$;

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
        PERFORM 1 FROM message_batch WHERE receiver_id = in_receiver AND message_id <= id - most LIMIT 1;
        IF FOUND OR most = 0 THEN
            PERFORM msg_check_room(in_receiver, 1, id, most);
        END IF;
    END IF;
    INSERT INTO message_batch (receiver_id, message_id, sender_id, data) VALUES (in_receiver, id, in_sender, in_data);
    RETURN id;
END
$$;

-- A row holds at most 256 messages, and no more than fit into 1 MiB if all are as large as the largest.
CREATE OR REPLACE FUNCTION msg_send_batch(in_receiver int8, in_sender int8, in_data bytea[]) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    many    int4 := cardinality(in_data);
    id      int8;
    most    int8;
    item    bytea;
    largest int4 := 4096;
    fit     int4;
BEGIN
    INSERT INTO mailbox (receiver_id, last_id) VALUES (in_receiver, many)
        ON CONFLICT (receiver_id) DO UPDATE SET last_id = mailbox.last_id + many
        RETURNING last_id, message_limit INTO id, most;
    IF id > most THEN
        PERFORM msg_check_room(in_receiver, many, id, most);
    END IF;
    FOREACH item IN ARRAY in_data LOOP
        CONTINUE WHEN octet_length(item) <= largest;
        -- A NULL gets a row of its own, which the table refuses.
        largest := greatest(largest, coalesce(octet_length(item), 1048576));
    END LOOP;
    fit := CASE WHEN array_lower(in_data, 1) = 1 THEN greatest(1048576 / largest, 1) ELSE 1 END;
    IF many BETWEEN 2 AND fit THEN
        INSERT INTO message_batch (receiver_id, message_id, sender_id, data, more)
            VALUES (in_receiver, id - many + 1, in_sender, in_data[1], in_data[2 : many]);
    ELSE
        PERFORM msg_store(in_receiver, id - many + 1, in_sender, now(), in_data, fit);
    END IF;
    RETURN id;
END
$$;

-- It returns only what it has deleted, so concurrent receivers on PostgreSQL need no other lock. What is
-- left of a batch goes back in rows of in_limit messages, so that the next calls need not split it again.
CREATE OR REPLACE FUNCTION msg_receive(in_receiver int8, in_limit int4, in_wait_s float8)
RETURNS TABLE (message_id int8, sender_id int8, sent_at timestamptz, data bytea) LANGUAGE plpgsql AS $$
DECLARE
    wanted int4 := coalesce(in_limit, 2147483647);
    seen   int4 := 0;  -- rows so far
    asked  int4;
    first  int8;
    after  int8 := -9223372036854775807;
    rest   bytea[];
BEGIN
    <<reading>>
    LOOP
        -- The number of rows doubles, so that few are read in vain.
        asked := 2 * seen + 2;
        FOR first IN SELECT b.message_id FROM message_batch b WHERE b.receiver_id = in_receiver AND b.message_id > after
                     ORDER BY b.message_id LIMIT least(wanted, seen + 2) LOOP
            after := first;
            DELETE FROM message_batch b WHERE b.receiver_id = in_receiver AND b.message_id = first
                RETURNING b.message_id, b.sender_id, b.sent_at, b.data, b.more INTO message_id, sender_id, sent_at, data, rest;
            -- Another receiver has taken the row, and may have put a part of it back.
            CONTINUE reading WHEN NOT FOUND;
            RETURN NEXT;
            wanted := wanted - 1;
            IF rest IS NOT NULL THEN
                IF cardinality(rest) > wanted THEN
                    PERFORM msg_store(in_receiver, first + wanted + 1, sender_id, sent_at,
                                      rest[wanted + 1 : cardinality(rest)], in_limit);
                    rest := rest[1 : wanted];
                END IF;
                FOREACH data IN ARRAY rest LOOP
                    message_id := message_id + 1;
                    RETURN NEXT;
                END LOOP;
                wanted := wanted - cardinality(rest);
            END IF;
            EXIT reading WHEN wanted = 0;
            seen := seen + 1;
        END LOOP;
        EXIT WHEN CASE WHEN seen = 0 THEN wait_for_change(in_wait_s) IS NOT TRUE ELSE seen < asked END;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION msg_receive_ack(in_receiver int8, in_ack_up_to int8, in_limit int4, in_wait_s float8)
RETURNS TABLE (message_id int8, sender_id int8, sent_at timestamptz, data bytea) LANGUAGE plpgsql AS $$
DECLARE
    wanted int4 := coalesce(in_limit, 2147483647);
    chunk  int4 := 2;
    seen   int4;
    after  int8 := -9223372036854775807;
    first  int8;
    rest   bytea[];
BEGIN
    -- On PostgreSQL, another transaction may split a row while this one waits for it.
    LOOP
        PERFORM 1 FROM message_batch b WHERE b.receiver_id = in_receiver AND b.message_id <= in_ack_up_to LIMIT 1;
        EXIT WHEN NOT FOUND;
        FOR first, sender_id, sent_at, rest IN
            DELETE FROM message_batch b WHERE b.receiver_id = in_receiver AND b.message_id <= in_ack_up_to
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
            SELECT b.message_id, b.sender_id, b.sent_at, b.data, b.more FROM message_batch b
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

-- Gives each message of the batch that holds in_id a row of its own.
CREATE OR REPLACE FUNCTION msg_unpack(in_receiver int8, in_id int8) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    first int8;
    b     record;
BEGIN
    LOOP
        SELECT CASE WHEN message_id + cardinality(more) >= in_id THEN message_id END INTO first FROM message_batch
            WHERE receiver_id = in_receiver AND message_id <= in_id ORDER BY message_id DESC LIMIT 1;
        EXIT WHEN first IS NULL;
        SELECT sender_id, sent_at, more INTO b FROM message_batch
            WHERE receiver_id = in_receiver AND message_id = first FOR UPDATE;
        IF b.more IS NOT NULL THEN
            UPDATE message_batch SET more = NULL WHERE receiver_id = in_receiver AND message_id = first;
            PERFORM msg_store(in_receiver, first + 1, b.sender_id, b.sent_at, b.more, 1);
        END IF;
    END LOOP;
END
$$;

CREATE OR REPLACE FUNCTION msg_write_view() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'INSERT' THEN
        NEW.sent_at := coalesce(NEW.sent_at, now());
        PERFORM msg_unpack(NEW.receiver_id, NEW.message_id);
        INSERT INTO message_batch (receiver_id, message_id, sender_id, sent_at, data)
            VALUES (NEW.receiver_id, NEW.message_id, NEW.sender_id, NEW.sent_at, NEW.data);
        RETURN NEW;
    END IF;
    PERFORM msg_unpack(OLD.receiver_id, OLD.message_id);
    IF TG_OP = 'DELETE' THEN
        DELETE FROM message_batch WHERE receiver_id = OLD.receiver_id AND message_id = OLD.message_id;
        IF FOUND THEN
            RETURN OLD;
        END IF;
        RETURN NULL;
    END IF;
    PERFORM msg_unpack(NEW.receiver_id, NEW.message_id);
    UPDATE message_batch SET receiver_id = NEW.receiver_id, message_id = NEW.message_id, sender_id = NEW.sender_id,
                             sent_at = NEW.sent_at, data = NEW.data
        WHERE receiver_id = OLD.receiver_id AND message_id = OLD.message_id;
    IF FOUND THEN
        RETURN NEW;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER write_view INSTEAD OF INSERT OR UPDATE OR DELETE ON message
    FOR EACH ROW EXECUTE FUNCTION msg_write_view();
