-- Creating, changing and removing queues. These functions reach all shards of a queue.

CREATE OR REPLACE FUNCTION mq.shards_of(in_queue text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    own   text := mq.home(in_queue);
    count int4;
BEGIN
    SELECT shards INTO count FROM mq.shard WHERE home = own AND shard = in_queue AND number = 0;
    IF NOT FOUND THEN
        PERFORM mq.no_such_queue(in_queue);
    END IF;
    RETURN QUERY SELECT mq.shard_name(in_queue, n) FROM generate_series(0, count - 1) n;
END
$$;

-- Changes the settings that are not NULL, of a queue or of a subscription.
CREATE OR REPLACE FUNCTION mq.configure(in_queue text, in_lease_s float8 DEFAULT NULL, in_max_deliveries int4 DEFAULT NULL,
                                        in_backoff_s float8 DEFAULT NULL, in_max_messages int8 DEFAULT NULL,
                                        in_max_bytes int8 DEFAULT NULL, in_dedup_window_s float8 DEFAULT NULL)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text;
    own  text;
BEGIN
    PERFORM mq.check_range('the lease in seconds', in_lease_s, 0.001, 86400);
    PERFORM mq.check_range('the number of deliveries', in_max_deliveries, 1, 1e9);
    PERFORM mq.check_range('the back-off in seconds', in_backoff_s, 0, 86400);
    PERFORM mq.check_range('the number of messages', in_max_messages, 1, 1e12);
    PERFORM mq.check_range('the number of bytes', in_max_bytes, 1, 1e14);
    PERFORM mq.check_range('the deduplication window in seconds', in_dedup_window_s, 0.001, 1e9);
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        own := mq.home(name);
        UPDATE mq.shard SET lease_s = coalesce(in_lease_s, lease_s), backoff_s = coalesce(in_backoff_s, backoff_s),
                            max_deliveries = coalesce(in_max_deliveries, max_deliveries),
                            max_messages = coalesce(in_max_messages, max_messages),
                            max_bytes = coalesce(in_max_bytes, max_bytes),
                            dedup_window_s = coalesce(in_dedup_window_s, dedup_window_s)
            WHERE home = own AND shard = name;
    END LOOP;
END
$$;

-- Returns false if the queue exists. It then gets the settings that are not NULL.
CREATE OR REPLACE FUNCTION mq.create_queue(in_queue text, in_shards int4 DEFAULT NULL, in_lease_s float8 DEFAULT NULL,
                                           in_max_deliveries int4 DEFAULT NULL, in_backoff_s float8 DEFAULT NULL,
                                           in_max_messages int8 DEFAULT NULL, in_max_bytes int8 DEFAULT NULL,
                                           in_dedup_window_s float8 DEFAULT NULL)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    count   int4 := coalesce(in_shards, 1);
    created bool;
BEGIN
    PERFORM mq.check_name('queue', in_queue);
    PERFORM mq.check_range('the number of shards', in_shards, 1, 64);
    INSERT INTO mq.shard (home, shard, queue, shards) VALUES (in_queue, in_queue, in_queue, count) ON CONFLICT DO NOTHING;
    created := FOUND;
    IF created THEN
        INSERT INTO mq.shard (home, shard, queue, number, shards)
            SELECT mq.shard_name(in_queue, n), mq.shard_name(in_queue, n), in_queue, n, count
            FROM generate_series(1, count - 1) n;
    END IF;
    SELECT shards INTO count FROM mq.shard WHERE home = in_queue AND shard = in_queue;
    IF count <> in_shards THEN
        RAISE EXCEPTION 'queue % exists with % shard(s), and their number cannot change', in_queue, count
            USING ERRCODE = '55000';
    END IF;
    PERFORM mq.configure(in_queue, in_lease_s, in_max_deliveries, in_backoff_s, in_max_messages, in_max_bytes,
                         in_dedup_window_s);
    RETURN created;
END
$$;

-- Removes a queue or a subscription. Without in_force, it must have no message and no dead letter.
CREATE OR REPLACE FUNCTION mq.drop_queue(in_queue text, in_force bool DEFAULT false) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    name text;
    own  text;
    held int8;
BEGIN
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        own := mq.home(name);
        SELECT messages + dead INTO held FROM mq.shard WHERE home = own AND shard = name FOR UPDATE;
        PERFORM 1 FROM mq.topic_cursor WHERE home = own AND shard = name AND next_offset IS NOT NULL LIMIT 1;
        IF (held > 0 OR FOUND) AND in_force IS NOT TRUE THEN
            RAISE EXCEPTION 'queue % has messages or dead letters', in_queue USING ERRCODE = '55000',
                HINT = 'purge it first, or force the removal (--force)';
        END IF;
        PERFORM mq.drop_shard(own, name);
    END LOOP;
END
$$;

-- Deletes all messages, or all dead letters, in one transaction. Returns their number.
CREATE OR REPLACE FUNCTION mq.purge(in_queue text, in_dead bool DEFAULT false) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    name  text;
    step  int4;
    total int8 := 0;
BEGIN
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        LOOP
            step := mq.purge_at(mq.home(name), name, in_dead, 9223372036854775807);
            EXIT WHEN step = 0;
            total := total + step;
        END LOOP;
    END LOOP;
    RETURN total;
END
$$;

-- Sends one dead letter again, or all of them, in one transaction. Returns their number.
CREATE OR REPLACE FUNCTION mq.redrive(in_queue text, in_id int8 DEFAULT NULL) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    name  text;
    step  int8;
    total int8 := 0;
BEGIN
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        LOOP
            SELECT count(*) INTO step
                FROM mq.redrive_at(mq.home(name), name, coalesce(in_id, 0), coalesce(in_id, 9223372036854775807));
            EXIT WHEN step = 0;
            total := total + step;
        END LOOP;
    END LOOP;
    RETURN total;
END
$$;
