-- Ranges. A row of mq.message_range stands for the messages from first_id to last_id whose due_at
-- and range_due_at both equal its due_at. Each other message that has a due_at is in the index
-- message_by_due. The callers of these functions turn sequential scans off.
--
-- * A message's row holds its whole state, and its lock alone decides who leases or removes it.
-- * Any change of due_at takes a message out of its range. No message joins an existing range.
-- * A range may therefore be too wide or even empty, but it is never too narrow. A transaction
--   shrinks a range only if it gets the lock at once, so ranges make no transaction wait.

-- The caller has given these messages in_due_at as their due_at and range_due_at.
CREATE OR REPLACE FUNCTION mq.add_range(in_home text, in_shard text, in_due_at timestamptz, in_first_id int8,
                                        in_last_id int8) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO mq.message_range AS r (home, shard, due_at, last_id, first_id)
        VALUES (in_home, in_shard, in_due_at, in_last_id, in_first_id)
        ON CONFLICT (home, shard, due_at, last_id) DO UPDATE SET first_id = least(r.first_id, in_first_id);
END
$$;

-- Shrinks or deletes the ranges of in_due_at, after the messages from in_first_id to in_last_id have
-- left them. That interval may be empty. Returns true if it has changed a range.
CREATE OR REPLACE FUNCTION mq.shrink_ranges(in_home text, in_shard text, in_due_at timestamptz, in_first_id int8,
                                            in_last_id int8) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    low     int8;
    high    int8 := in_first_id - 1;
    held    int4;
    head    int8;  -- the first message that is left
    changed bool := false;
BEGIN
    LOOP
        SELECT first_id, last_id, count INTO low, high, held FROM mq.message_range
            WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id > high ORDER BY last_id LIMIT 1;
        EXIT WHEN NOT FOUND;
        -- A packed range has no rows to look for.
        CONTINUE WHEN held IS NOT NULL AND high < in_last_id;
        EXIT WHEN held IS NOT NULL;
        head := NULL;
        IF low < in_first_id THEN
            SELECT id INTO head FROM mq.message
                WHERE home = in_home AND shard = in_shard AND id >= low AND id < in_first_id
                  AND due_at = in_due_at AND range_due_at = in_due_at ORDER BY id LIMIT 1;
        END IF;
        IF head IS NULL AND high > in_last_id THEN
            SELECT id INTO head FROM mq.message
                WHERE home = in_home AND shard = in_shard AND id >= greatest(low, in_last_id + 1) AND id <= high
                  AND due_at = in_due_at AND range_due_at = in_due_at ORDER BY id LIMIT 1;
        END IF;
        IF head IS DISTINCT FROM low THEN
            PERFORM 1 FROM mq.message_range
                WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id = high FOR UPDATE SKIP LOCKED;
            IF FOUND AND head IS NULL THEN
                DELETE FROM mq.message_range WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id = high;
            ELSIF FOUND THEN
                UPDATE mq.message_range SET first_id = head
                    WHERE home = in_home AND shard = in_shard AND due_at = in_due_at AND last_id = high;
            END IF;
            changed := changed OR FOUND;
        END IF;
        EXIT WHEN high >= in_last_id;
    END LOOP;
    RETURN changed;
END
$$;

-- True if a receive at the time in_at finds a message that no other transaction has locked, or a
-- range without rows that it can lock: a packed or an empty one.
CREATE OR REPLACE FUNCTION mq.has_due(in_home text, in_shard text, in_at timestamptz) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    r    record;
    due  timestamptz := '-infinity';
    high int8 := 0;
BEGIN
    PERFORM 1 FROM mq.message
        WHERE home = in_home AND shard = in_shard AND due_at <= in_at AND due_at IS DISTINCT FROM range_due_at
        ORDER BY due_at LIMIT 1 FOR UPDATE SKIP LOCKED;
    WHILE NOT FOUND LOOP
        SELECT due_at, first_id, last_id INTO r FROM mq.message_range
            WHERE home = in_home AND shard = in_shard AND due_at >= due AND due_at <= in_at AND (due_at > due OR last_id > high)
            ORDER BY due_at, last_id LIMIT 1;
        IF NOT FOUND THEN
            RETURN false;
        END IF;
        due := r.due_at;
        high := r.last_id;
        PERFORM 1 FROM mq.message
            WHERE home = in_home AND shard = in_shard AND id BETWEEN r.first_id AND high AND due_at = due
            ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED;
        EXIT WHEN FOUND;
        PERFORM 1 FROM mq.message_range
            WHERE home = in_home AND shard = in_shard AND due_at = due AND last_id = high
              AND NOT EXISTS (SELECT 1 FROM mq.message m WHERE m.home = in_home AND m.shard = in_shard
                              AND m.id BETWEEN r.first_id AND high AND m.due_at = due)
            FOR UPDATE SKIP LOCKED;
    END LOOP;
    RETURN true;
END
$$;

-- Leases the messages from in_first_id to in_last_id, which the caller has locked and which were due
-- at in_due_at. The first has had in_deliveries with this one. Several messages form a new range.
CREATE OR REPLACE FUNCTION mq.lease_range(in_home text, in_shard text, in_due_at timestamptz, in_first_id int8,
                                          in_last_id int8, in_deliveries int4, in_token text, in_until timestamptz,
                                          in_backoff_s float8, in_max_deliveries int4) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    retry  timestamptz := mq.after(in_until, mq.backoff(in_backoff_s, in_deliveries));
    shared timestamptz := CASE WHEN in_first_id < in_last_id THEN retry END;
BEGIN
    UPDATE mq.message
        SET deliveries = deliveries + 1, token = in_token, leased_until = in_until, range_due_at = shared,
            due_at = CASE WHEN deliveries + 1 = in_deliveries THEN retry
                          ELSE mq.after(in_until, mq.backoff(in_backoff_s, deliveries + 1)) END,
            remove_at = CASE WHEN deliveries + 1 >= in_max_deliveries THEN in_until
                             WHEN expires_at IS NOT NULL THEN greatest(expires_at, in_until) END
        WHERE home = in_home AND shard = in_shard AND id BETWEEN in_first_id AND in_last_id;
    PERFORM mq.shrink_ranges(in_home, in_shard, in_due_at, in_first_id, in_last_id);
    IF shared IS NOT NULL THEN
        PERFORM mq.add_range(in_home, in_shard, shared, in_first_id, in_last_id);
    END IF;
END
$$;
