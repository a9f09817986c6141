-- The comments on the file system's access rules. The manual's tables of columns show this text.

COMMENT ON VIEW fs.shares IS 'One row per tree and role that has a right to it.';
COMMENT ON COLUMN fs.shares.user_name IS 'The user whose tree it is.';
COMMENT ON COLUMN fs.shares.role IS 'The role.';
COMMENT ON COLUMN fs.shares.privilege IS '`read`, `write` or `own`.';
COMMENT ON COLUMN fs.shares.is_valid IS
    'False once the role is dropped or renamed, or has another oid.';

COMMENT ON TABLE fs.access IS 'One row per home, with the rights to its tree.';
COMMENT ON COLUMN fs.access.home IS 'The partition key of the tree.';
COMMENT ON COLUMN fs.access.user_name IS
    'Its user. It is NULL if several users have had this home, or its user was deleted.';
COMMENT ON COLUMN fs.access.owner IS
    'The owner''s oid and name. NULL stands for the administrators.';
COMMENT ON COLUMN fs.access.writers IS 'The roles that may write it, in the same form.';
COMMENT ON COLUMN fs.access.readers IS 'The roles that may read it.';
COMMENT ON COLUMN fs.access.starts IS
    'When each role''s right began, in seconds since 1970. A role without an entry has always had it.';

COMMENT ON TABLE fs.parallel_home IS
    'One row per parallel file. The row stays after the file is deleted.';
COMMENT ON COLUMN fs.parallel_home.file_id IS 'The inode number.';
COMMENT ON COLUMN fs.parallel_home.home IS 'The home of the file''s tree.';

-- Procedures.
COMMENT ON FUNCTION fs.share(text, text, text) IS
    'Sets a role''s right to a tree: `read`, `write` or `own`.';
COMMENT ON FUNCTION fs.unshare(text, text) IS
    'Takes a role''s right to a tree away, except from an owner.';
COMMENT ON FUNCTION fs.may(int8, text, text) IS 'True if the current role has a right to a tree.';
COMMENT ON FUNCTION fs.rebind_roles() IS
    'Gives each right to the role that now has its name, after a dump is loaded.';
