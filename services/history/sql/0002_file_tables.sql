-- Descriptions of files in dbfs. A description grants nothing: a query reads the files with its
-- caller's rights.

CREATE TABLE IF NOT EXISTS history.file_table (
    name        text  NOT NULL PRIMARY KEY CHECK (name ~ '^[a-z_][a-z0-9_]{0,62}$'),
    owner       text  NOT NULL,
    owner_oid   oid,            -- NULL if the owner is a superuser without a role
    user_name   text  NOT NULL, -- whose tree holds the files
    path        text  NOT NULL,
    description jsonb NOT NULL CHECK (octet_length(description::text) <= 1048576),
    added_at    timestamptz NOT NULL DEFAULT now()
);

-- As in dbfs, an owner counts only while both its oid and its name match.
CREATE OR REPLACE FUNCTION history.owns_file_table(in_owner text, in_oid oid) RETURNS bool
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT coalesce(pg_get_userbyid(in_oid)::text = in_owner AND pg_has_role(in_oid, 'USAGE'), false)
$$;

-- The file system and its access rules may be installed later, so the query is dynamic.
CREATE OR REPLACE FUNCTION history.may_read_tree(in_user text) RETURNS bool
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    may bool := has_table_privilege(to_regclass('public.localized_file')::oid, 'SELECT');
BEGIN
    IF may AND row_security_active(to_regclass('public.localized_file')::oid) THEN
        EXECUTE 'SELECT fs.may(home, user_name, ''read'') FROM public.fs_user WHERE user_name = $1'
            INTO may USING in_user;
    END IF;
    RETURN coalesce(may, false);
END
$$;

ALTER TABLE history.file_table ENABLE ROW LEVEL SECURITY;
DROP POLICY IF EXISTS owners ON history.file_table;
CREATE POLICY owners ON history.file_table USING (history.owns_file_table(owner, owner_oid));
-- Column names come from a file's content, so only the file's readers see them.
DROP POLICY IF EXISTS readers ON history.file_table;
CREATE POLICY readers ON history.file_table FOR SELECT USING (history.may_read_tree(user_name));
GRANT SELECT, INSERT, UPDATE, DELETE ON history.file_table TO PUBLIC;
