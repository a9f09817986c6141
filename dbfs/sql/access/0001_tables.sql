-- Who owns each user's tree, and with whom it is shared.
--
-- A block has no user's name, so the unit of access is the home. A user who has an owner or is
-- shared therefore has a home that no other user has had.
--
-- A role is stored as the key OID:NAME, and counts only while both parts match. Neither a new role
-- with an old name, nor a role that has the same oid on another server, gets access by accident.

CREATE TABLE IF NOT EXISTS fs.access (
    home      int8   NOT NULL PRIMARY KEY,
    user_name text,   -- NULL if several users have had this home, or its user was deleted
    owner     text,   -- NULL: the administrators
    writers   text[] NOT NULL DEFAULT '{}',
    readers   text[] NOT NULL DEFAULT '{}'
);

-- The home of each parallel file. The row outlives the file, so that a file with the same number in
-- another home can never meet blocks that were left behind.
CREATE TABLE IF NOT EXISTS fs.parallel_home (
    file_id int8 NOT NULL PRIMARY KEY,
    home    int8 NOT NULL
);

-- NULL if there is no such role. `public` stands for all roles.
CREATE OR REPLACE FUNCTION fs.role_key(in_role text) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT CASE WHEN in_role = 'public' THEN '0:public'
                WHEN octet_length(in_role) BETWEEN 1 AND 63
                THEN to_regrole(quote_ident(in_role))::oid::text || ':' || in_role END
$$;

CREATE OR REPLACE FUNCTION fs.role_name(in_key text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT substring(in_key, strpos(in_key, ':') + 1)
$$;

-- True if the current role has in_right to a tree: 'read', 'write' or 'own'. If in_user is NULL, the
-- tree is that of the home.
CREATE OR REPLACE FUNCTION fs.may(in_home int8, in_user text, in_right text) RETURNS bool
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    holders text[];
    holder  text;
    id      oid;
BEGIN
    SELECT CASE in_right WHEN 'read' THEN ARRAY[owner] || writers || readers
                         WHEN 'write' THEN ARRAY[owner] || writers ELSE ARRAY[owner] END
        INTO holders FROM fs.access WHERE home = in_home AND user_name = coalesce(in_user, user_name);
    FOREACH holder IN ARRAY coalesce(holders, '{}') LOOP
        id := split_part(holder, ':', 1)::oid;
        IF holder = '0:public' OR (pg_has_role(id, 'USAGE') AND holder = id::text || ':' || pg_get_userbyid(id)::text) THEN
            RETURN true;
        END IF;
    END LOOP;
    -- An administrator gets here through a view, whose owner is subject to the policies.
    RETURN NOT row_security_active('fs.access');
END
$$;

CREATE OR REPLACE FUNCTION fs.may_parallel(in_file_id int8, in_right text) RETURNS bool
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    file_home int8;
BEGIN
    -- The table's policy hides the row from a role that may not read the file.
    SELECT home INTO file_home FROM fs.parallel_home WHERE file_id = in_file_id;
    RETURN FOUND AND (in_right = 'read' OR fs.may(file_home, NULL, in_right));
END
$$;

-- Gives a new user's tree to the role with the same name, if there is one.
CREATE OR REPLACE FUNCTION fs.claim_home() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    namesake text := nullif(fs.role_key(NEW.user_name), '0:public');
    is_free  bool;
BEGIN
    INSERT INTO fs.access (home, user_name, owner) VALUES (NEW.home, NEW.user_name, namesake) ON CONFLICT DO NOTHING;
    IF FOUND THEN
        is_free := NOT EXISTS (SELECT 1 FROM directory WHERE home = NEW.home)
                   AND NOT EXISTS (SELECT 1 FROM localized_file WHERE home = NEW.home);
        IF is_free OR namesake IS NULL THEN
            RETURN NULL;
        END IF;
    ELSIF namesake IS NULL THEN
        -- Users that only administrators reach may have one home.
        UPDATE fs.access SET user_name = NULL
            WHERE home = NEW.home AND owner IS NULL AND cardinality(writers || readers) = 0;
        IF FOUND THEN
            RETURN NULL;
        END IF;
    END IF;
    RAISE EXCEPTION 'home % belongs to another user', NEW.home USING ERRCODE = '55000',
        HINT = 'choose a number that no user has had, such as fs.fresh_number()';
END
$$;

CREATE OR REPLACE FUNCTION fs.retire_home() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    UPDATE fs.access SET user_name = NULL, owner = NULL, writers = '{}', readers = '{}' WHERE home = OLD.home;
    RETURN NULL;
END
$$;

-- Records that a parallel file is in in_home, and was in in_old_home unless that is NULL.
CREATE OR REPLACE FUNCTION fs.record_parallel(in_file_id int8, in_home int8, in_old_home int8) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO fs.parallel_home (file_id, home) VALUES (in_file_id, in_home) ON CONFLICT DO NOTHING;
    IF FOUND THEN
        RETURN;
    END IF;
    UPDATE fs.parallel_home SET home = in_home WHERE file_id = in_file_id AND home IN (in_home, in_old_home);
    IF NOT FOUND THEN
        RAISE EXCEPTION 'inode % belongs to another user', in_file_id USING ERRCODE = '42501',
            HINT = 'give each new file a fresh random number';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION fs.claim_parallel() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    old_home int8;
BEGIN
    IF TG_OP = 'UPDATE' AND OLD.kind = 2 AND OLD.file_id = NEW.file_id THEN
        old_home := OLD.home;
    END IF;
    -- The kernel routes the trigger by this read, and leaves the partition only at the subquery.
    -- Writes to `directory` that do not fire the trigger therefore stay on the fast path.
    PERFORM 1 FROM fs.access WHERE home = NEW.home;
    PERFORM fs.record_parallel((SELECT NEW.file_id), NEW.home, old_home);
    RETURN NULL;
END
$$;

-- An owner changes only the lists of readers and writers.
CREATE OR REPLACE FUNCTION fs.check_access_change() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    holder text;
BEGIN
    IF row_security_active('fs.access') AND (NEW.home <> OLD.home OR NEW.user_name IS DISTINCT FROM OLD.user_name
                                             OR NEW.owner IS DISTINCT FROM OLD.owner) THEN
        RAISE EXCEPTION 'permission denied: only an administrator changes the owner of a tree' USING ERRCODE = '42501';
    ELSIF cardinality(NEW.writers || NEW.readers) > 100 THEN
        RAISE EXCEPTION 'a tree can be shared with at most 100 roles' USING ERRCODE = '54000',
            HINT = 'share it with a role of which the others are members';
    END IF;
    -- A key that fs.may cannot parse would fail the queries of other roles.
    FOREACH holder IN ARRAY ARRAY[coalesce(NEW.owner, '0:public')] || NEW.writers || NEW.readers LOOP
        IF (holder ~ '^[0-9]{1,10}:' AND octet_length(holder) <= 74) IS NOT TRUE THEN
            RAISE EXCEPTION 'invalid role key' USING ERRCODE = '22023', HINT = 'use fs.share';
        END IF;
        PERFORM split_part(holder, ':', 1)::oid;
    END LOOP;
    RETURN NEW;
END
$$;

REVOKE EXECUTE ON FUNCTION fs.claim_home(), fs.retire_home(), fs.record_parallel(int8, int8, int8),
                           fs.claim_parallel() FROM PUBLIC;

CREATE OR REPLACE TRIGGER claim_home AFTER INSERT ON fs_user FOR EACH ROW EXECUTE FUNCTION fs.claim_home();
CREATE OR REPLACE TRIGGER retire_home AFTER DELETE ON fs_user FOR EACH ROW EXECUTE FUNCTION fs.retire_home();
CREATE OR REPLACE TRIGGER claim_insert AFTER INSERT ON directory
    FOR EACH ROW WHEN (NEW.kind = 2) EXECUTE FUNCTION fs.claim_parallel();
CREATE OR REPLACE TRIGGER claim_update AFTER UPDATE OF kind, file_id, home ON directory FOR EACH ROW
    WHEN (NEW.kind = 2 AND (OLD.kind <> 2 OR NEW.file_id <> OLD.file_id OR NEW.home <> OLD.home))
    EXECUTE FUNCTION fs.claim_parallel();
CREATE OR REPLACE TRIGGER check_change BEFORE UPDATE ON fs.access
    FOR EACH ROW EXECUTE FUNCTION fs.check_access_change();

-- Existing trees belong to the administrators.
INSERT INTO fs.access (home, user_name)
    SELECT home, CASE WHEN count(*) = 1 THEN min(user_name) END FROM fs_user GROUP BY home ON CONFLICT DO NOTHING;
INSERT INTO fs.parallel_home (file_id, home)
    SELECT file_id, min(home) FROM directory WHERE kind = 2 GROUP BY file_id ON CONFLICT DO NOTHING;
