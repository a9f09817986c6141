-- New content for a path. A client writes it to a partial file, which takes the path's name at the end.

-- Sets the attributes of the regular file in_inode, which is about to get a name. It takes the mode, the
-- owner and the extended attributes of the regular file that has the name, but no privileges. Otherwise it
-- gets the permission bits in_mode, or the default for NULL. If in_mode is private, so is the result.
CREATE OR REPLACE FUNCTION fs.keep_attributes(in_home int8, in_user text, in_inode int8, in_parent text, in_name text,
                                              in_mode int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    old    record;
    copied int4 := 0;
BEGIN
    SELECT file_id, mode, uid, gid, xattrs, revision INTO old FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind <> 0
          AND coalesce(mode >> 12, 8) = 8 FOR UPDATE;
    IF NOT FOUND OR (old.mode IS NULL AND old.revision IS NULL AND in_mode IS NULL) THEN
        UPDATE directory SET mode = 32768 | in_mode,
                             revision = CASE WHEN in_mode IS NULL THEN revision ELSE coalesce(revision, 0) + 1 END
            WHERE home = in_home AND file_id = in_inode AND user_name = in_user AND mode IS DISTINCT FROM (32768 | in_mode);
        RETURN;
    ELSIF old.xattrs > 0 THEN
        INSERT INTO fs.xattr (home, user_name, inode, name, value)
            SELECT home, user_name, in_inode, name, value FROM fs.xattr
            WHERE home = in_home AND user_name = in_user AND inode = old.file_id AND name <> 'security.capability'::bytea
            ON CONFLICT DO NOTHING;
        GET DIAGNOSTICS copied = ROW_COUNT;
    END IF;
    UPDATE directory SET mode = 32768 | (coalesce(old.mode, 420) & CASE WHEN fs.is_private(1, in_mode) THEN 448 ELSE 511 END),
                         uid = old.uid, gid = old.gid, xattrs = nullif(coalesce(xattrs, 0) + copied, 0),
                         revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
END
$$;

-- As dbfs_create, for a file that is private until fs.publish_partial.
CREATE OR REPLACE FUNCTION fs.create_partial(in_home int8, in_user text, in_up_parent text, in_up_name text, in_parent text,
                                             in_name text, in_kind int4, in_file_id int8, in_block_size int4)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM dbfs_check_directory(in_home, in_user, in_up_parent, in_up_name);
    -- It has one name, so its writes need no revision to find others.
    INSERT INTO directory (home, user_name, parent, name, kind, file_id, block_size, mode)
        VALUES (in_home, in_user, in_parent, in_name, in_kind, in_file_id, in_block_size, 33152);
END
$$;

-- As dbfs_replace, for a partial file to which the caller has appended in_size bytes. Without in_old_name
-- it replaces nothing. in_mode is as for fs.keep_attributes.
CREATE OR REPLACE FUNCTION fs.publish_partial(in_home int8, in_user text, in_parent text, in_name text, in_up_parent text,
                                              in_up_name text, in_new_parent text, in_new_name text, in_old_name text,
                                              in_size int8, in_mode int4) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    inode int8;
BEGIN
    SELECT file_id INTO inode FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND size = in_size FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the new content of % was removed or rolled back while it was written', in_new_name
            USING ERRCODE = 'FS116', HINT = 'write it again';
    END IF;
    PERFORM fs.keep_attributes(in_home, in_user, inode, in_new_parent, in_new_name, in_mode);
    IF in_old_name IS NULL THEN
        PERFORM dbfs_rename(in_home, in_user, in_parent, in_name, in_up_parent, in_up_name, in_new_parent, in_new_name);
        RETURN false;
    END IF;
    RETURN dbfs_replace(in_home, in_user, in_parent, in_name, in_up_parent, in_up_name, in_new_parent, in_new_name,
                        in_old_name);
END
$$;
