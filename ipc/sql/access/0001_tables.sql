-- Owners and shares of queues, subscriptions and topics.
--
-- A sender must change counters and remove expired messages without seeing any. Row-level security
-- cannot allow that, so roles only read the tables, and each change passes through three functions:
--
--   mq.NAME       runs as its caller, and gets a proof of the caller's role from the view mq.proofs;
--   mq_gate.NAME  runs as the tables' owner, verifies the proof, and checks that role's rights;
--   mq_core.NAME  is a copy of the service's own procedure.
--
-- A gate cannot ask who has called it. `session_user` is the wrong answer where one role's function
-- runs in the session of another, as in an index build or a SECURITY DEFINER function. A view reads
-- with its owner's rights but sees the caller's `current_user`, so it can sign that name. A proof is
-- valid for one transaction.
--
-- The paper's mailboxes get no privileges here, so only administrators can use them.

CREATE SCHEMA IF NOT EXISTS mq_gate;
CREATE SCHEMA IF NOT EXISTS mq_core;

-- A grant is RIGHT:OID:NAME, and counts only while the role has both that oid and that name. Neither
-- a new role with an old name, nor a role with the same oid on another server, gets it by accident.
-- What has no grant of the right `own` belongs to the administrators.
ALTER TABLE mq.shard ADD COLUMN IF NOT EXISTS grants text[];
ALTER TABLE mq.topic ADD COLUMN IF NOT EXISTS grants text[];
ALTER TABLE mq.pending_reply ADD COLUMN IF NOT EXISTS grants text[], ADD COLUMN IF NOT EXISTS topic text;

-- Each partition key has its own secret, so that a call stays in its partition.
CREATE TABLE IF NOT EXISTS mq_core.secret (
    home   text NOT NULL PRIMARY KEY,
    secret text NOT NULL DEFAULT gen_random_uuid()::text
);
-- It has no policy, which also keeps pg_read_all_data out.
ALTER TABLE mq_core.secret ENABLE ROW LEVEL SECURITY;

CREATE OR REPLACE FUNCTION mq_core.track_home() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO mq_core.secret (home) VALUES (NEW.home) ON CONFLICT DO NOTHING;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION mq_core.forget_home() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM mq_core.secret WHERE home = OLD.home;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER track_home AFTER INSERT ON mq.shard
    FOR EACH ROW WHEN (NEW.home <> 'sub') EXECUTE FUNCTION mq_core.track_home();
CREATE OR REPLACE TRIGGER forget_home AFTER DELETE ON mq.shard
    FOR EACH ROW WHEN (OLD.home <> 'sub') EXECUTE FUNCTION mq_core.forget_home();
INSERT INTO mq_core.secret (home) VALUES ('sub') ON CONFLICT DO NOTHING;
INSERT INTO mq_core.secret (home) SELECT home FROM mq.shard WHERE home <> 'sub' ON CONFLICT DO NOTHING;

-- 64 hexadecimal digits, and then the role's name.
CREATE OR REPLACE FUNCTION mq.sign(in_secret text, in_role text) RETURNS text
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT encode(sha256(convert_to(in_secret || extract(epoch FROM now())::text || ' ' || in_role || in_secret, 'UTF8')),
                  'hex') || in_role
$$;

CREATE OR REPLACE VIEW mq.proofs AS SELECT home, mq.sign(secret, current_user::text) AS proof FROM mq_core.secret;

-- NULL if there is no such role. `public` stands for all roles.
CREATE OR REPLACE FUNCTION mq.grant_to(in_right text, in_role text) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT in_right || ':' || CASE WHEN in_role = 'public' THEN '0:public'
                                   WHEN octet_length(in_role) BETWEEN 1 AND 63
                                   THEN to_regrole(quote_ident(in_role))::oid::text || ':' || in_role END
$$;

CREATE OR REPLACE FUNCTION mq.grantee(in_grant text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT substring(in_grant, length(split_part(in_grant, ':', 1)) + length(split_part(in_grant, ':', 2)) + 3)
$$;

-- True if the grants give a role in_right: 'send', 'receive', 'peek', 'own', or 'see' for any of them.
-- An owner has all rights, and a receiver may peek.
CREATE OR REPLACE FUNCTION mq.allows(in_role text, in_grants text[], in_right text) RETURNS bool
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    item  text;
    given text;
    id    oid;
BEGIN
    FOREACH item IN ARRAY coalesce(in_grants, '{}') LOOP
        given := split_part(item, ':', 1);
        CONTINUE WHEN NOT (given IN ('own', in_right) OR in_right = 'see' OR (in_right = 'peek' AND given = 'receive'));
        id := split_part(item, ':', 2)::oid;
        IF id = 0::oid OR (pg_has_role(in_role::name, id, 'USAGE') AND pg_get_userbyid(id)::text = mq.grantee(item)) THEN
            RETURN true;
        END IF;
    END LOOP;
    RETURN false;
END
$$;
