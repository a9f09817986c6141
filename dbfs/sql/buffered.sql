-- Writes that a program made earlier, and that a mount has buffered since.

-- Does what write(2) does to an inode besides changing its content, and returns the modification
-- time to record. The last write was made at in_written. If in_drops_capability, the attribute
-- security.capability is removed. If in_drops_set_id, so are the set-user-ID bit and an effective
-- set-group-ID bit.
CREATE OR REPLACE FUNCTION fs.prepare_write(in_home int8, in_user text, in_inode int8, in_written timestamptz,
                                            in_drops_capability bool, in_drops_set_id bool)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    f      record;
    set_id int4;
BEGIN
    SELECT mode, xattrs, modified_at, changed_at INTO f FROM directory
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user LIMIT 1 FOR UPDATE;
    IF in_drops_set_id AND f.mode & 3072 <> 0 THEN
        set_id := CASE WHEN f.mode & 8 <> 0 THEN 3072 ELSE 2048 END;
        UPDATE directory SET mode = mode - (mode & set_id)
            WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    END IF;
    IF in_drops_capability AND f.xattrs > 0 THEN
        DELETE FROM fs.xattr WHERE home = in_home AND user_name = in_user AND inode = in_inode
                               AND name = 'security.capability'::bytea;
        IF FOUND THEN
            UPDATE directory SET xattrs = xattrs - 1 WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
        END IF;
    END IF;
    -- Another client has stored a later write. The content changes again, so the time must advance.
    -- A modification time after the change time was set on purpose, and any write replaces it.
    IF f.modified_at >= in_written AND f.modified_at <= coalesce(f.changed_at, f.modified_at) THEN
        RETURN greatest(now(), f.modified_at + interval '1 microsecond');
    END IF;
    RETURN in_written;
END
$$;

-- fs.prepare_write, then fs.write. Returns false if fs.write_buffered_parallel must follow.
CREATE OR REPLACE FUNCTION fs.write_buffered(in_home int8, in_user text, in_inode int8, in_mount int8, in_offsets int8[],
                                             in_data bytea[], in_written timestamptz, in_drops_capability bool,
                                             in_drops_set_id bool) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    modified timestamptz := fs.prepare_write(in_home, in_user, in_inode, in_written, in_drops_capability, in_drops_set_id);
BEGIN
    RETURN fs.write(in_home, in_user, in_inode, in_mount, in_offsets, in_data, modified);
END
$$;

-- fs.prepare_write, then fs.write_parallel.
CREATE OR REPLACE FUNCTION fs.write_buffered_parallel(in_home int8, in_user text, in_inode int8, in_mount int8,
                                                      in_offsets int8[], in_data bytea[], in_written timestamptz,
                                                      in_drops_capability bool, in_drops_set_id bool)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    modified timestamptz := fs.prepare_write(in_home, in_user, in_inode, in_written, in_drops_capability, in_drops_set_id);
BEGIN
    PERFORM fs.write_parallel(in_home, in_user, in_inode, in_mount, in_offsets, in_data, modified);
END
$$;

-- Stores the changes of attributes that were buffered with a file's writes, at the time in_changed. The
-- mode, the owner and the group each come with the value that the program has replaced. If that value is
-- gone, another client has made a later change, which stays. Returns true.
CREATE OR REPLACE FUNCTION fs.set_buffered_attributes(in_home int8, in_user text, in_inode int8, in_old_mode int4,
                                                      in_mode int4, in_old_uid int8, in_uid int8, in_old_gid int8,
                                                      in_gid int8, in_accessed timestamptz, in_accessed_ns int4,
                                                      in_modified timestamptz, in_modified_ns int4, in_changed timestamptz)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    UPDATE directory
        SET mode = CASE WHEN coalesce(mode, 33188) = in_old_mode THEN coalesce(32768 | in_mode, mode) ELSE mode END,
            uid = CASE WHEN uid IS NOT DISTINCT FROM in_old_uid THEN coalesce(in_uid, uid) ELSE uid END,
            gid = CASE WHEN gid IS NOT DISTINCT FROM in_old_gid THEN coalesce(in_gid, gid) ELSE gid END,
            accessed_at = coalesce(in_accessed, accessed_at), accessed_ns = coalesce(in_accessed_ns, accessed_ns),
            modified_at = coalesce(in_modified, modified_at), modified_ns = coalesce(in_modified_ns, modified_ns),
            changed_at = greatest(changed_at, in_changed), revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such inode: %', in_inode USING ERRCODE = 'FS116';
    END IF;
    RETURN true;
END
$$;
