-- A share opens only the events that follow it.

-- By holder: when its right began, in seconds since the epoch. One without an entry has always had it.
ALTER TABLE fs.access ADD COLUMN IF NOT EXISTS starts jsonb;

-- A change from reader to writer resets the start, because a writer sees private entries too.
CREATE OR REPLACE FUNCTION fs.date_shares() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    SELECT jsonb_strip_nulls(jsonb_object_agg(h, CASE
               WHEN h = ANY (OLD.owner || OLD.writers)
                    OR h = ANY (OLD.readers) AND array_position(NEW.owner || NEW.writers, h) IS NULL
               THEN OLD.starts -> h ELSE to_jsonb(extract(epoch FROM clock_timestamp())) END))
        INTO NEW.starts FROM unnest(NEW.owner || NEW.writers || NEW.readers) h WHERE h IS NOT NULL;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER date_shares BEFORE UPDATE ON fs.access
    FOR EACH ROW EXECUTE FUNCTION fs.date_shares();

-- Since when the caller has had a right, in seconds since the epoch. A membership counts too.
CREATE OR REPLACE FUNCTION fs.right_since(in_home int8, in_right text) RETURNS text
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN (SELECT coalesce(min(greatest((a.starts ->> h)::numeric,
                                         extract(epoch FROM greatest(r.since, 'epoch')))), 0)::text
            FROM fs.access a,
                 unnest(a.owner || a.writers || CASE in_right WHEN 'read' THEN a.readers END) h,
                 dbos_roles_held() r
            WHERE a.home = in_home AND h IN (fs.role_key(r.role_name), '0:public'));
EXCEPTION WHEN undefined_function THEN
    RETURN '0';  -- PostgreSQL has no events.
END
$$;

-- A proof is the signature of the right and its start, followed by that start.
CREATE OR REPLACE VIEW fs.read_proofs AS
SELECT u.home, u.user_name,
       (SELECT fs.sign_proof(u.home, u.user_name, r || ':' || since, k.key) || convert_to(since, 'UTF8')
        FROM unnest(ARRAY['write', 'read']) r, fs.right_since(u.home, r) since
        WHERE fs.may(u.home, u.user_name, r) ORDER BY r DESC LIMIT 1) AS proof
FROM fs_user u, fs.proof_key k WHERE k.id = 0;
