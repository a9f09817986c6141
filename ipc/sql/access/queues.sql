-- The gates of queues. A gate takes the arguments of the procedure of its name, and a proof.
-- On PostgreSQL, the functions that wait are in the schema public.

-- The check comes last, because another role may create the queue at the same moment.
CREATE OR REPLACE FUNCTION mq_gate.create_queue(in_proof text, in_queue text, in_shards int4, in_lease_s float8,
                                                in_max_deliveries int4, in_backoff_s float8, in_max_messages int8,
                                                in_max_bytes int8, in_dedup_window_s float8)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    caller  text := mq_core.caller('sub', in_proof);
    created bool;
    name    text;
BEGIN
    created := mq_core.create_queue(in_queue, in_shards, in_lease_s, in_max_deliveries, in_backoff_s, in_max_messages,
                                    in_max_bytes, in_dedup_window_s);
    FOR name IN SELECT * FROM mq.shards_of(in_queue) LOOP
        IF created THEN
            UPDATE mq.shard SET grants = mq_core.owned_by(caller) WHERE home = name AND shard = name;
        ELSIF NOT mq_core.allows(caller, (SELECT grants FROM mq.shard WHERE home = name AND shard = name), 'own') THEN
            PERFORM mq_core.deny('queue', in_queue, caller, 'own');
        END IF;
    END LOOP;
    RETURN created;
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.configure(in_proof text, in_queue text, in_lease_s float8, in_max_deliveries int4,
                                             in_backoff_s float8, in_max_messages int8, in_max_bytes int8,
                                             in_dedup_window_s float8)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(mq.home(in_queue), in_proof, in_queue, 'own');
    PERFORM mq_core.configure(in_queue, in_lease_s, in_max_deliveries, in_backoff_s, in_max_messages, in_max_bytes,
                              in_dedup_window_s);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.set_packed(in_proof text, in_queue text, in_packed bool)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(mq.home(in_queue), in_proof, in_queue, 'own');
    PERFORM mq_core.set_packed(in_queue, in_packed);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.drop_queue(in_proof text, in_queue text, in_force bool)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(mq.home(in_queue), in_proof, in_queue, 'own');
    PERFORM mq_core.drop_queue(in_queue, in_force);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.send_at(in_home text, in_proof text, in_payloads bytea[], in_headers jsonb,
                                           in_key text, in_dedup_keys text[], in_delay_s float8, in_ttl_s float8)
RETURNS TABLE (id int8, duplicate bool)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_home, 'send');
    RETURN QUERY SELECT * FROM mq_core.send_at(in_home, in_payloads, in_headers, in_key, in_dedup_keys, in_delay_s,
                                               in_ttl_s);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.receive_at(in_home text, in_proof text, in_shard text, in_limit int4,
                                              in_wait_s float8, in_lease_s float8)
RETURNS TABLE (id int8, receipt text, payload bytea, headers jsonb, key text, topic text, deliveries int4,
               sent_at timestamptz)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'receive');
    RETURN QUERY SELECT * FROM mq_core.receive_at(in_home, in_shard, in_limit, in_wait_s, in_lease_s);
    -- On PostgreSQL, the right may have been taken away during the wait.
    IF FOUND AND in_wait_s > 0 THEN
        PERFORM mq_core.require(in_home, in_proof, in_shard, 'receive');
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.await_shard(in_home text, in_proof text, in_shard text, in_wait_s float8)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'receive');
    RETURN mq_core.await_shard(in_home, in_shard, in_wait_s);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.status_at(in_home text, in_proof text, in_shard text, OUT is_empty bool,
                                             OUT has_more bool)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'see');
    SELECT * INTO is_empty, has_more FROM mq_core.status_at(in_home, in_shard);
END
$$;

-- The copy refuses a receipt of another shard than the first one.
CREATE OR REPLACE FUNCTION mq_gate.ack_at(in_home text, in_proof text, in_receipts text[], in_strict bool)
RETURNS text[]
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    IF cardinality(in_receipts) = 0 THEN
        RETURN in_receipts;
    END IF;
    PERFORM mq_core.require_receipt(in_home, in_proof, in_receipts[1]);
    RETURN mq_core.ack_at(in_home, in_receipts, in_strict);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.change_lease(in_home text, in_proof text, in_receipt text, in_action text,
                                                in_seconds float8, in_reason text)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require_receipt(in_home, in_proof, in_receipt);
    RETURN mq_core.change_lease(in_home, in_receipt, in_action, in_seconds, in_reason);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.sweep(in_home text, in_proof text, in_shard text)
RETURNS int4
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'see');
    RETURN mq_core.sweep(in_home, in_shard);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.purge_at(in_home text, in_proof text, in_shard text, in_dead bool, in_last_id int8)
RETURNS int4
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'own');
    RETURN mq_core.purge_at(in_home, in_shard, in_dead, in_last_id);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.redrive_at(in_home text, in_proof text, in_shard text, in_first_id int8,
                                              in_last_id int8)
RETURNS SETOF int8
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require(in_home, in_proof, in_shard, 'own');
    RETURN QUERY SELECT * FROM mq_core.redrive_at(in_home, in_shard, in_first_id, in_last_id);
END
$$;
