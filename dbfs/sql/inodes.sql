-- Attributes, extended attributes and quotas. Each call is a single-partition transaction, unless it
-- ends a claim of direct.sql.

-- Sets the attributes that are not NULL. in_mode has only permission bits. A file can grow here.
-- Returns false, with no change, if in_size is below the file's size: call fs.shrink first. A mount
-- need not do that to empty a small file, as each `open` with O_TRUNC does.
CREATE OR REPLACE FUNCTION fs.set_attributes(in_home int8, in_user text, in_inode int8, in_mode int4, in_uid int8,
                                             in_gid int8, in_size int8, in_accessed timestamptz, in_accessed_ns int4,
                                             in_modified timestamptz, in_modified_ns int4)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    IF in_inode = -1 THEN
        PERFORM fs.lock_tree(in_home, in_user);
        UPDATE fs.root
            SET mode = coalesce(16384 | (in_mode & 4095), mode), uid = coalesce(in_uid, uid), gid = coalesce(in_gid, gid),
                accessed_at = coalesce(in_accessed, accessed_at), accessed_ns = coalesce(in_accessed_ns, accessed_ns),
                modified_at = coalesce(in_modified, modified_at), modified_ns = coalesce(in_modified_ns, modified_ns),
                changed_at = now()
            WHERE home = in_home AND user_name = in_user;
        RETURN true;
    END IF;
    SELECT kind, size, block_size INTO f FROM directory
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such inode: %', in_inode USING ERRCODE = 'FS116';
    ELSIF f.kind = 0 AND in_size IS NOT NULL THEN
        RAISE EXCEPTION 'inode % is a directory', in_inode USING ERRCODE = 'FS021';
    ELSIF in_size < f.size THEN
        IF in_size <> 0 OR f.kind <> 1 OR f.size > least(1048576, 48::int8 * f.block_size) THEN
            RETURN false;
        END IF;
        -- The setting has the mount's first id. One that has expired since may have lost a lock on the file.
        PERFORM 1 FROM fs.handle h WHERE h.home = in_home AND h.user_name = in_user AND h.inode = -1
            AND h.mount_id::text = current_setting('dbos.mount', true);
        IF NOT FOUND THEN
            RETURN false;
        END IF;
        PERFORM fs.check_mount(in_home, in_user, current_setting('dbos.mount')::int8);
        DELETE FROM localized_file WHERE home = in_home AND file_id = in_inode;
        PERFORM fs.record_content(in_home, in_user, in_inode, 1, 0, f.block_size, 0, now());
    ELSIF in_size > f.size AND f.kind = 2 THEN
        PERFORM fs.end_claims(in_home, in_user, in_inode);
    END IF;
    UPDATE directory
        SET mode = coalesce((coalesce(mode, CASE WHEN kind = 0 THEN 16384 ELSE 32768 END) & 61440) | (in_mode & 4095), mode),
            uid = coalesce(in_uid, uid), gid = coalesce(in_gid, gid),
            size = coalesce(in_size, size), version = version + coalesce((in_size <> size)::int4, 0),
            blocks = CASE WHEN size = 0 THEN 0 ELSE blocks END, cut_size = block_size,
            accessed_at = coalesce(in_accessed, accessed_at), accessed_ns = coalesce(in_accessed_ns, accessed_ns),
            modified_at = coalesce(in_modified, modified_at), modified_ns = coalesce(in_modified_ns, modified_ns),
            changed_at = now(), revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    RETURN true;
END
$$;

-- Sets an extended attribute, or removes it if in_value is NULL. Unless in_exists is NULL, the call
-- fails if it is not true of the attribute.
CREATE OR REPLACE FUNCTION fs.set_xattr(in_home int8, in_user text, in_inode int8, in_name bytea, in_value bytea,
                                        in_exists bool) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    total record;
BEGIN
    PERFORM fs.lock_tree(in_home, in_user);
    DELETE FROM fs.xattr WHERE home = in_home AND user_name = in_user AND inode = in_inode AND name = in_name;
    IF FOUND AND NOT in_exists THEN
        RAISE EXCEPTION 'the extended attribute exists already' USING ERRCODE = '58P02';
    ELSIF NOT FOUND AND in_exists THEN
        RAISE EXCEPTION 'no such extended attribute' USING ERRCODE = 'FS061';
    ELSIF in_value IS NOT NULL THEN
        INSERT INTO fs.xattr (home, user_name, inode, name, value) VALUES (in_home, in_user, in_inode, in_name, in_value);
    END IF;
    SELECT count(*) AS entries, sum(octet_length(name) + octet_length(value)) AS bytes INTO total FROM fs.xattr
        WHERE home = in_home AND user_name = in_user AND inode = in_inode;
    IF total.entries > 250 OR total.bytes > 262144 THEN
        RAISE EXCEPTION 'an inode may have 250 extended attributes of 256 KiB in all' USING ERRCODE = 'FS028';
    ELSIF in_inode = -1 THEN
        UPDATE fs.root SET xattrs = total.entries, changed_at = now() WHERE home = in_home AND user_name = in_user;
        RETURN;
    END IF;
    UPDATE directory SET xattrs = total.entries, changed_at = now(), revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such inode: %', in_inode USING ERRCODE = 'FS116';
    END IF;
END
$$;

-- Sets a user's quota and counts the bytes in use. NULL removes the quota.
CREATE OR REPLACE FUNCTION fs.set_quota(in_home int8, in_user text, in_limit_bytes int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM fs.lock_tree(in_home, in_user);
    DELETE FROM fs.quota WHERE home = in_home AND user_name = in_user;
    IF in_limit_bytes IS NOT NULL THEN
        INSERT INTO fs.quota (home, user_name, limit_bytes, used_bytes)
            VALUES (in_home, in_user, in_limit_bytes,
                    (SELECT coalesce(sum(fs.stored_bytes(size, blocks, block_size)), 0) FROM directory
                     WHERE home = in_home AND user_name = in_user AND fs.is_charged(parent, is_alias)));
    END IF;
END
$$;
