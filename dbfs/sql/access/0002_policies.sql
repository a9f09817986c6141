-- Opens the tables to all roles, under row-level security. The service's procedures run with their
-- caller's rights, so the same policies bind commands, mounts and plain SQL.

DO $$
DECLARE
    t record;
BEGIN
    -- In `test`, %L stands for the right.
    FOR t IN SELECT * FROM (VALUES ('directory', 'fs.may(home, user_name, %L)'),
                                   ('fs.root', 'fs.may(home, user_name, %L)'),
                                   ('fs.tree', 'fs.may(home, user_name, %L)'),
                                   ('fs.xattr', 'fs.may(home, user_name, %L)'),
                                   ('fs.mount', 'fs.may(home, user_name, %L)'),
                                   ('fs.handle', 'fs.may(home, user_name, %L)'),
                                   ('fs.file_lock', 'fs.may(home, user_name, %L)'),
                                   ('localized_file', 'fs.may(home, NULL, %L)'),
                                   ('parallel_file', 'fs.may_parallel(file_id, %L)')) v (name, test)
    LOOP
        EXECUTE format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', t.name);
        EXECUTE format('DROP POLICY IF EXISTS reads ON %s', t.name);
        EXECUTE format('DROP POLICY IF EXISTS inserts ON %s', t.name);
        EXECUTE format('DROP POLICY IF EXISTS updates ON %s', t.name);
        EXECUTE format('DROP POLICY IF EXISTS deletes ON %s', t.name);
        EXECUTE format('CREATE POLICY reads ON %s FOR SELECT USING (%s)', t.name, format(t.test, 'read'));
        EXECUTE format('CREATE POLICY inserts ON %s FOR INSERT WITH CHECK (%s)', t.name, format(t.test, 'write'));
        EXECUTE format('CREATE POLICY updates ON %s FOR UPDATE USING (%s)', t.name, format(t.test, 'write'));
        EXECUTE format('CREATE POLICY deletes ON %s FOR DELETE USING (%s)', t.name, format(t.test, 'write'));
        EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO PUBLIC', t.name);
    END LOOP;
    IF to_regrole('dbos_file_views') IS NULL THEN
        CREATE ROLE dbos_file_views;
    END IF;
END $$;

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
ALTER VIEW fs.files OWNER TO dbos_file_views;

GRANT USAGE ON SCHEMA fs TO PUBLIC;
GRANT SELECT ON fs.parallel_home, fs.quota, fs.files, fs.shares TO PUBLIC;
