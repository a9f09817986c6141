-- Sharing a user's tree. These procedures run with their caller's rights.

-- Sets what a role may do with a user's tree: 'read', 'write', 'own', or nothing if in_right is NULL.
CREATE OR REPLACE FUNCTION fs.share(in_user text, in_role text, in_right text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    user_home int8 := (SELECT home FROM fs_user WHERE user_name = in_user);
    holder    text := fs.role_key(in_role);
BEGIN
    IF user_home IS NULL THEN
        RAISE EXCEPTION 'no such user: %', in_user USING ERRCODE = '58P01';
    ELSIF NOT fs.may(user_home, in_user, 'own') THEN
        RAISE EXCEPTION 'permission denied: only its owner shares the tree of user %', in_user USING ERRCODE = '42501';
    ELSIF in_right NOT IN ('read', 'write', 'own') THEN
        RAISE EXCEPTION 'unknown right "%"', in_right USING ERRCODE = '22023', HINT = 'use read, write or own';
    ELSIF in_right = 'own' AND in_role = 'public' THEN
        RAISE EXCEPTION 'public cannot be an owner' USING ERRCODE = '22023';
    ELSIF holder IS NULL AND (in_right IS NOT NULL OR NOT EXISTS (
              SELECT 1 FROM fs.shares WHERE user_name = in_user AND role = in_role)) THEN
        RAISE EXCEPTION 'role "%" does not exist', in_role USING ERRCODE = '42704';
    END IF;
    UPDATE fs.access
        SET owner = CASE WHEN in_right = 'own' THEN holder ELSE owner END,
            writers = ARRAY(SELECT w FROM unnest(writers) w WHERE fs.role_name(w) <> in_role
                            UNION ALL SELECT holder WHERE in_right = 'write'),
            readers = ARRAY(SELECT r FROM unnest(readers) r WHERE fs.role_name(r) <> in_role
                            UNION ALL SELECT holder WHERE in_right = 'read')
        WHERE home = user_home AND user_name = in_user;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'user % cannot be shared, because another user has had the same home', in_user
            USING ERRCODE = '55000', HINT = 'create a new user, and copy the files there';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION fs.unshare(in_user text, in_role text) RETURNS void LANGUAGE sql AS $$
    SELECT fs.share(in_user, in_role, NULL)
$$;

-- Gives each right to the role that has the stored name now. An administrator calls this after loading
-- a dump into another server, where the roles have other oids.
CREATE OR REPLACE FUNCTION fs.rebind_roles() RETURNS void LANGUAGE sql AS $$
    UPDATE fs.access
        SET owner = coalesce(fs.role_key(fs.role_name(owner)), owner),
            writers = ARRAY(SELECT coalesce(fs.role_key(fs.role_name(w)), w) FROM unnest(writers) w),
            readers = ARRAY(SELECT coalesce(fs.role_key(fs.role_name(r)), r) FROM unnest(readers) r)
$$;
REVOKE EXECUTE ON FUNCTION fs.rebind_roles() FROM PUBLIC;

-- The quota's triggers write a table that their caller may only read. The service's third migration
-- resets them if it runs again, so each installation repeats this.
ALTER FUNCTION fs.charge() SECURITY DEFINER SET search_path = pg_catalog, pg_temp;
ALTER FUNCTION fs.credit() SECURITY DEFINER SET search_path = pg_catalog, pg_temp;
REVOKE EXECUTE ON FUNCTION fs.charge(), fs.credit() FROM PUBLIC;
