-- For an undo, which puts earlier entries back inside a transaction of its own.

-- Gives a path the entry that the row in_row describes. The path is free, or has a directory if the
-- entry is one. in_inode is a file to link, a copy in a detached directory, or NULL for a directory
-- without extended attributes.
CREATE OR REPLACE FUNCTION fs.put_back(in_home int8, in_user text, in_row jsonb, in_inode int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    e      record;
    staged record;
    folder int8 := -1;
    number int8;
    copied int4;
BEGIN
    SELECT x.*, fs.parent_path(x.parent) AS up_parent, split_part(x.parent, '/', -1) AS up_name INTO e
        FROM jsonb_to_record(in_row) AS x (parent text, name text, kind int4, mode int4, uid int8, gid int8,
                                           block_size int4, modified_at timestamptz, modified_ns int4);
    IF e.parent <> '/' THEN
        SELECT file_id INTO STRICT folder FROM directory
            WHERE home = in_home AND user_name = in_user AND parent = e.up_parent AND name = e.up_name AND kind = 0;
    END IF;
    SELECT file_id INTO number FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = e.parent AND name = e.name;
    IF FOUND THEN
        DELETE FROM fs.xattr WHERE home = in_home AND user_name = in_user AND inode = number;
        INSERT INTO fs.xattr (home, user_name, inode, name, value)
            SELECT home, user_name, number, name, value FROM fs.xattr
            WHERE home = in_home AND user_name = in_user AND inode = in_inode;
        GET DIAGNOSTICS copied = ROW_COUNT;
        UPDATE directory SET xattrs = copied
            WHERE home = in_home AND user_name = in_user AND parent = e.parent AND name = e.name;
    ELSE
        number := coalesce(in_inode, fs.fresh_number());
        SELECT parent, name INTO staged FROM directory
            WHERE home = in_home AND file_id = number AND user_name = in_user AND starts_with(parent, '~/') LIMIT 1;
        IF FOUND THEN
            PERFORM fs.touch_directory(in_home, in_user, folder);
            PERFORM fs.move_entry(in_home, in_user, staged.parent, staged.name, e.parent, e.name);
        ELSIF e.kind = 0 THEN
            PERFORM fs.create_inode(in_home, in_user, folder, e.name, number, 16877, NULL, NULL, 0, e.block_size, NULL);
        ELSE
            PERFORM fs.link(in_home, in_user, number, NULL, folder, e.name);
        END IF;
    END IF;
    -- The names of one file return one by one. Only the first of them needs to change all its rows.
    PERFORM 1 FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = e.parent AND name = e.name AND kind <> 0 AND links > 1
          AND mode IS NOT DISTINCT FROM e.mode AND uid IS NOT DISTINCT FROM e.uid AND gid IS NOT DISTINCT FROM e.gid
          AND modified_at = e.modified_at AND modified_ns IS NOT DISTINCT FROM e.modified_ns;
    IF FOUND THEN
        RETURN;
    END IF;
    UPDATE directory SET mode = e.mode, uid = e.uid, gid = e.gid, modified_at = e.modified_at, modified_ns = e.modified_ns,
                         changed_at = now(), revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = number AND user_name = in_user;
END
$$;

-- Removes a file's name or an empty directory, by path.
CREATE OR REPLACE FUNCTION fs.take_away(in_home int8, in_user text, in_parent text, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM fs.check_removable(in_home, in_user, fs.child_path(in_parent, in_name), 0, true);
    PERFORM fs.retire_name(in_home, in_user, in_parent, in_name, fs.lock_tree(in_home, in_user));
    PERFORM fs.touch_paths(in_home, in_user, in_parent, NULL);
END
$$;
