-- Names, limits and small calculations. None of these functions touches a table.

-- The partition key of a shard, a receipt or a reply token. That of `sub:NAME/N` is `sub#N`.
-- The body names its argument only once, so that the planner inlines any call and finds the partition.
CREATE OR REPLACE FUNCTION mq.home(in_name text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT split_part(split_part(regexp_replace(in_name, '^sub:[^/@]*/', 'sub#'), '@', 1), ':', 1)
$$;

-- The partition key of a topic's shard.
CREATE OR REPLACE FUNCTION mq.topic_home(in_number int4) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_number = 0 THEN 'sub' ELSE 'sub#' || in_number::text END
$$;

CREATE OR REPLACE FUNCTION mq.shard_name(in_queue text, in_number int4) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_number = 0 THEN in_queue ELSE in_queue || '/' || in_number::text END
$$;

-- The shard of an ordering key or a deduplication key.
CREATE OR REPLACE FUNCTION mq.shard_number(in_key text, in_shards int4) RETURNS int4 LANGUAGE sql IMMUTABLE AS $$
    SELECT get_byte(decode(md5(in_key), 'hex'), 0) % in_shards
$$;

-- A receipt is SHARD@ID.TOKEN. Its id is NULL if the text is no receipt.
CREATE OR REPLACE FUNCTION mq.receipt_id(in_receipt text) RETURNS int8 LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE
    digits text := split_part(split_part(in_receipt, '@', 2), '.', 1);
BEGIN
    RETURN CASE WHEN length(digits) BETWEEN 1 AND 18 AND ltrim(digits, '0123456789') = '' THEN digits::int8 END;
END
$$;

CREATE OR REPLACE FUNCTION mq.after(in_time timestamptz, in_seconds float8) RETURNS timestamptz LANGUAGE sql STABLE AS $$
    SELECT in_time + in_seconds * interval '1 second'
$$;

-- The pause after a failed delivery, in seconds. It doubles up to five minutes.
CREATE OR REPLACE FUNCTION mq.backoff(in_first_s float8, in_deliveries int4) RETURNS float8 LANGUAGE sql IMMUTABLE AS $$
    SELECT least(in_first_s * (1 << least(in_deliveries - 1, 30)), greatest(in_first_s, 300))
$$;

-- Refuses a value outside a range. NULL passes.
CREATE OR REPLACE FUNCTION mq.check_range(in_what text, in_value float8, in_least float8, in_most float8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_value NOT BETWEEN in_least AND in_most THEN
        RAISE EXCEPTION '% must be from % to %, not %', in_what, in_least, in_most, in_value USING ERRCODE = '22023';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION mq.check_name(in_what text, in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_name IS NULL OR length(in_name) > 200 OR in_name !~ '^[A-Za-z0-9_][A-Za-z0-9_-]*(\.[A-Za-z0-9_-]+)*$' THEN
        RAISE EXCEPTION 'invalid % name "%"', in_what, left(in_name, 200) USING ERRCODE = '22023',
            HINT = 'use up to 200 ASCII letters, digits, _ and -, in parts separated by dots';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION mq.no_such_queue(in_shard text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF starts_with(in_shard, 'sub:') THEN
        RAISE EXCEPTION 'no such subscription: %', left(substring(in_shard, 5), 200) USING ERRCODE = 'P0002',
            HINT = '`dbos topic list --subscriptions` shows the subscriptions';
    END IF;
    RAISE EXCEPTION 'no such queue: %', left(in_shard, 200) USING ERRCODE = 'P0002',
        HINT = 'create it with `dbos queue create`; `dbos queue list` shows the queues';
END
$$;

CREATE OR REPLACE FUNCTION mq.no_such_lease(in_receipt text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'receipt % has no lease: it has expired, or was used already', left(in_receipt, 300)
        USING ERRCODE = 'MQ001', HINT = 'a message that is still in the queue will be delivered again';
END
$$;

-- Refuses a batch that is beyond the limits. Returns its bytes, with the headers and the key of each message.
CREATE OR REPLACE FUNCTION mq.batch_bytes(in_payloads bytea[], in_headers jsonb, in_key text, in_dedup_keys text[])
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    extra   int4 := coalesce(octet_length(in_headers::text), 0);
    total   int8 := 0;
    payload bytea;
BEGIN
    IF in_payloads IS NULL OR cardinality(in_payloads) > 1000 THEN
        RAISE EXCEPTION 'a batch must be an array of at most 1000 payloads' USING ERRCODE = '54000';
    ELSIF extra > 16384 THEN
        RAISE EXCEPTION 'the headers have % bytes; the limit is 16384', extra USING ERRCODE = '54000';
    ELSIF jsonb_typeof(in_headers) <> 'object' THEN
        RAISE EXCEPTION 'the headers must be a JSON object' USING ERRCODE = '22023';
    ELSIF octet_length(in_key) > 256 THEN
        RAISE EXCEPTION 'the key has % bytes; the limit is 256', octet_length(in_key) USING ERRCODE = '54000';
    ELSIF cardinality(in_dedup_keys) <> cardinality(in_payloads) THEN
        RAISE EXCEPTION 'a batch needs one deduplication key per payload' USING ERRCODE = '22023';
    END IF;
    FOREACH payload IN ARRAY in_payloads LOOP
        total := total + octet_length(payload);
    END LOOP;
    IF total IS NULL OR total > 1048576 THEN
        FOREACH payload IN ARRAY in_payloads LOOP
            IF payload IS NULL THEN
                RAISE EXCEPTION 'a payload cannot be NULL' USING ERRCODE = '22004';
            ELSIF octet_length(payload) > 1048576 THEN
                RAISE EXCEPTION 'a payload has % bytes; the limit is 1048576', octet_length(payload)
                    USING ERRCODE = '54000', HINT = 'store the data as a file, and send its path';
            END IF;
        END LOOP;
    END IF;
    total := total + cardinality(in_payloads) * (extra + coalesce(octet_length(in_key), 0));
    IF total > 4194304 THEN
        RAISE EXCEPTION 'a batch has % bytes; the limit is 4194304', total USING ERRCODE = '54000';
    END IF;
    RETURN total;
END
$$;
