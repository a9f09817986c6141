-- Opens the tables to all roles, under row-level security. The service's procedures run with their
-- caller's rights, so the same policies bind commands, mounts and plain SQL.

ALTER TABLE directory ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON directory;
DROP POLICY IF EXISTS writes ON directory;
CREATE POLICY reads ON directory FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON directory USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.root ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.root;
DROP POLICY IF EXISTS writes ON fs.root;
CREATE POLICY reads ON fs.root FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.root USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.tree ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.tree;
DROP POLICY IF EXISTS writes ON fs.tree;
CREATE POLICY reads ON fs.tree FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.tree USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.xattr ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.xattr;
DROP POLICY IF EXISTS writes ON fs.xattr;
CREATE POLICY reads ON fs.xattr FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.xattr USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.mount ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.mount;
DROP POLICY IF EXISTS writes ON fs.mount;
CREATE POLICY reads ON fs.mount FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.mount USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.handle ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.handle;
DROP POLICY IF EXISTS writes ON fs.handle;
CREATE POLICY reads ON fs.handle FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.handle USING (fs.may(home, user_name, 'write'));

ALTER TABLE fs.file_lock ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.file_lock;
DROP POLICY IF EXISTS writes ON fs.file_lock;
CREATE POLICY reads ON fs.file_lock FOR SELECT USING (fs.may(home, user_name, 'read'));
CREATE POLICY writes ON fs.file_lock USING (fs.may(home, user_name, 'write'));

ALTER TABLE localized_file ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON localized_file;
DROP POLICY IF EXISTS writes ON localized_file;
CREATE POLICY reads ON localized_file FOR SELECT USING (fs.may(home, NULL, 'read'));
CREATE POLICY writes ON localized_file USING (fs.may(home, NULL, 'write'));

ALTER TABLE parallel_file ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON parallel_file;
DROP POLICY IF EXISTS writes ON parallel_file;
CREATE POLICY reads ON parallel_file FOR SELECT USING (fs.may_parallel(file_id, 'read'));
CREATE POLICY writes ON parallel_file USING (fs.may_parallel(file_id, 'write'));

GRANT SELECT, INSERT, UPDATE, DELETE ON directory, fs.root, fs.tree, fs.xattr, fs.mount, fs.handle, fs.file_lock,
                                        localized_file, parallel_file TO PUBLIC;

-- A role creates only a user that is named after it. Otherwise it could prepare the tree that another
-- role's commands use by default.
ALTER TABLE fs_user ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs_user;
DROP POLICY IF EXISTS inserts ON fs_user;
DROP POLICY IF EXISTS updates ON fs_user;
CREATE POLICY reads ON fs_user FOR SELECT USING (true);
CREATE POLICY inserts ON fs_user FOR INSERT
    WITH CHECK (octet_length(user_name) <= 63 AND pg_has_role(to_regrole(quote_ident(user_name))::oid, 'USAGE'));
CREATE POLICY updates ON fs_user FOR UPDATE USING (fs.may(home, user_name, 'own'));
GRANT SELECT, INSERT, UPDATE ON fs_user TO PUBLIC;

ALTER TABLE fs.access ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.access;
DROP POLICY IF EXISTS updates ON fs.access;
CREATE POLICY reads ON fs.access FOR SELECT USING (true);
CREATE POLICY updates ON fs.access FOR UPDATE USING (fs.may(home, user_name, 'own'));
GRANT SELECT, UPDATE ON fs.access TO PUBLIC;

ALTER TABLE fs.parallel_home ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.parallel_home;
CREATE POLICY reads ON fs.parallel_home FOR SELECT USING (fs.may(home, NULL, 'read'));

-- Only administrators and the triggers change a quota.
ALTER TABLE fs.quota ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS reads ON fs.quota;
CREATE POLICY reads ON fs.quota FOR SELECT USING (fs.may(home, user_name, 'read'));

CREATE OR REPLACE VIEW fs.shares AS
SELECT a.user_name, fs.role_name(h.key) AS role, h.privilege,
       coalesce(h.key = fs.role_key(fs.role_name(h.key)), false) AS is_valid
FROM fs.access a, LATERAL (
    SELECT a.owner AS key, 'own' AS privilege
    UNION ALL SELECT w, 'write' FROM unnest(a.writers) w
    UNION ALL SELECT r, 'read' FROM unnest(a.readers) r) h
WHERE h.key IS NOT NULL;

-- A view reads with its owner's rights. This owner has none of its own, so the policies apply.
DO $$
BEGIN
    IF to_regrole('dbos_file_views') IS NULL THEN
        CREATE ROLE dbos_file_views;
    END IF;
END $$;
ALTER VIEW fs.files OWNER TO dbos_file_views;

GRANT USAGE ON SCHEMA fs TO PUBLIC;
GRANT SELECT ON fs.parallel_home, fs.quota, fs.files, fs.shares TO PUBLIC;
