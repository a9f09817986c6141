-- The gates of topics and subscriptions, in the form of queues.sql.

CREATE OR REPLACE FUNCTION mq_gate.create_topic(in_proof text, in_topic text, in_retention_s float8,
                                                in_max_messages int8, in_max_bytes int8)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    created bool := mq_core.require_topic('sub', in_proof, in_topic, 'own', true);
BEGIN
    PERFORM mq_core.create_topic(in_topic, in_retention_s, in_max_messages, in_max_bytes);
    RETURN created;
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.create_sharded_topic(in_proof text, in_topic text, in_shards int4, in_retention_s float8,
                                                        in_max_messages int8, in_max_bytes int8)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    own text;
BEGIN
    PERFORM 1 FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    IF EXISTS (SELECT 1 FROM mq.topic WHERE home = 'sub' AND topic = in_topic) THEN
        PERFORM mq_core.require_topic('sub', in_proof, in_topic, 'own', false);
    END IF;
    IF NOT mq_core.create_sharded_topic(in_topic, in_shards, in_retention_s, in_max_messages, in_max_bytes) THEN
        RETURN false;
    END IF;
    FOR own IN SELECT * FROM mq.homes_of(in_topic) LOOP
        INSERT INTO mq_core.secret (home) VALUES (own) ON CONFLICT DO NOTHING;
        UPDATE mq.topic SET grants = mq_core.owned_by(mq_core.caller('sub', in_proof)) WHERE home = own AND topic = in_topic;
    END LOOP;
    RETURN true;
END
$$;

-- The lock keeps another role from replacing the topic after the check.
CREATE OR REPLACE FUNCTION mq_gate.drop_topic(in_proof text, in_topic text, in_force bool)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM 1 FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    PERFORM mq_core.require_topic('sub', in_proof, in_topic, 'own', false);
    PERFORM mq_core.drop_topic(in_topic, in_force);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.publish_at(in_home text, in_proof text, in_topic text, in_payloads bytea[],
                                              in_headers jsonb, in_key text, in_dedup_keys text[])
RETURNS TABLE (id int8, duplicate bool)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require_topic(in_home, in_proof, in_topic, 'send', true);
    RETURN QUERY SELECT * FROM mq_core.publish_at(in_home, in_topic, in_payloads, in_headers, in_key, in_dedup_keys);
END
$$;

-- It removes only what is due, so any role may call it.
CREATE OR REPLACE FUNCTION mq_gate.maintain_at(in_home text) RETURNS bool
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
    SELECT mq_core.maintain_at(in_home)
$$;

CREATE OR REPLACE FUNCTION mq_gate.subscribe(in_proof text, in_name text, in_pattern text, in_offset int8,
                                             in_time timestamptz, in_idle_s float8)
RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    name text := 'sub:' || in_name;
    part text;
    own  text;
BEGIN
    PERFORM 1 FROM mq.stream WHERE home = 'sub' FOR UPDATE;
    IF EXISTS (SELECT 1 FROM mq.shard WHERE home = 'sub' AND shard = name) THEN
        PERFORM mq_core.require('sub', in_proof, name, 'receive');
    ELSIF EXISTS (SELECT 1 FROM mq.topic WHERE home = 'sub' AND topic = in_pattern) THEN
        -- The subscription would get nothing, so an error is of more use.
        PERFORM mq_core.require_topic('sub', in_proof, in_pattern, 'receive', false);
    END IF;
    IF NOT mq_core.subscribe(in_name, in_pattern, in_offset, in_time, in_idle_s) THEN
        RETURN false;
    END IF;
    FOR part IN SELECT * FROM mq.shards_of(name) LOOP
        own := mq.home(part);
        UPDATE mq.shard SET grants = mq_core.owned_by(mq_core.caller('sub', in_proof)) WHERE home = own AND shard = part;
    END LOOP;
    RETURN true;
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.replay(in_proof text, in_name text, in_offset int8, in_time timestamptz)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require('sub', in_proof, 'sub:' || in_name, 'own');
    PERFORM mq_core.replay(in_name, in_offset, in_time);
END
$$;

CREATE OR REPLACE FUNCTION mq_gate.unsubscribe(in_proof text, in_name text)
RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM mq_core.require('sub', in_proof, 'sub:' || in_name, 'own');
    PERFORM mq_core.drop_queue('sub:' || in_name,
                               (SELECT idle_s IS NOT NULL FROM mq.shard WHERE home = 'sub' AND shard = 'sub:' || in_name));
END
$$;
