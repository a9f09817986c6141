-- The new inodes and the changes of names that a mount with --write-back has collected.

-- Locks a directory and returns its path, or NULL if it is gone.
CREATE OR REPLACE FUNCTION fs.lock_folder(in_home int8, in_user text, in_directory int8)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    folder text := '/';
BEGIN
    IF in_directory <> -1 THEN
        SELECT fs.child_path(parent, name) INTO folder FROM directory
            WHERE home = in_home AND file_id = in_directory AND user_name = in_user AND kind = 0
              AND NOT starts_with(parent, '~') FOR NO KEY UPDATE;
    END IF;
    RETURN folder;
END
$$;

-- Creates inodes in their order, with the attributes that programs have seen. Element n of each array up
-- to in_changed belongs to one inode. The last three arrays describe the directories that existed before:
-- the time of their last change, and the number of their new subdirectories.
--
-- As dbfs_create, it locks only the directories. A transaction that has locked the tree must not hold it up
-- until the mount's claims have ended.
--
-- The mount has leases on the directories. If it has lost them, a name may be taken or a directory gone.
-- The inode then gets the name NAME.conflict-INODE, or is dropped. Those inodes are returned.
CREATE OR REPLACE FUNCTION fs.store_batch(in_home int8, in_user text, in_block_size int4, in_directories int8[],
                                          in_names text[], in_inodes int8[], in_modes int4[], in_uids int8[],
                                          in_gids int8[], in_devices int8[], in_links int4[], in_versions int8[],
                                          in_data bytea[], in_created timestamptz[], in_accessed timestamptz[],
                                          in_accessed_ns int4[], in_modified timestamptz[], in_modified_ns int4[],
                                          in_changed timestamptz[], in_touched int8[], in_touched_at timestamptz[],
                                          in_subdirectories int4[])
RETURNS TABLE (inode int8, stored_as text) LANGUAGE plpgsql AS $$
DECLARE
    above  int8;
    folder text;
    bytes  int8;
BEGIN
    FOR n IN 1 .. cardinality(in_inodes) LOOP
        IF in_directories[n] IS DISTINCT FROM above THEN
            above := in_directories[n];
            folder := fs.lock_folder(in_home, in_user, above);
        END IF;
        inode := in_inodes[n];
        stored_as := CASE WHEN folder IS NOT NULL THEN in_names[n] END;
        bytes := octet_length(in_data[n]);
        WHILE folder IS NOT NULL LOOP
            INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, block_size, cut_size, version,
                                   mode, uid, gid, device, links, blocks, created_at, accessed_at, accessed_ns,
                                   modified_at, modified_ns, changed_at, revision)
                VALUES (in_home, in_user, folder, stored_as, (in_modes[n] >> 12 <> 4)::int4, inode, bytes,
                        in_block_size, in_block_size, in_versions[n], in_modes[n], in_uids[n], in_gids[n],
                        in_devices[n], in_links[n], (bytes + in_block_size - 1) / in_block_size, in_created[n],
                        in_accessed[n], in_accessed_ns[n], in_modified[n], in_modified_ns[n], in_changed[n], 1)
                ON CONFLICT DO NOTHING;
            EXIT WHEN FOUND;
            -- 56 characters leave room for the rest within 255 bytes.
            stored_as := left(in_names[n], 56) || '.conflict-'
                         || CASE WHEN stored_as = in_names[n] THEN inode ELSE fs.fresh_number() END;
        END LOOP;
        IF bytes > 0 AND folder IS NOT NULL THEN
            PERFORM fs.store_localized(in_home, inode, in_block_size, 0, in_data[n]);
        END IF;
        IF stored_as IS DISTINCT FROM in_names[n] THEN
            RETURN NEXT;
        END IF;
    END LOOP;
    FOR n IN 1 .. cardinality(in_touched) LOOP
        above := in_touched[n];
        IF above = -1 THEN
            UPDATE fs.root SET modified_at = in_touched_at[n], modified_ns = NULL, changed_at = in_touched_at[n]
                WHERE home = in_home AND user_name = in_user;
        ELSE
            UPDATE directory SET modified_at = in_touched_at[n], modified_ns = NULL, changed_at = in_touched_at[n],
                                 links = CASE WHEN links > 1 THEN links + in_subdirectories[n] ELSE links END,
                                 revision = coalesce(revision, 0) + 1
                WHERE home = in_home AND file_id = above AND user_name = in_user;
        END IF;
    END LOOP;
END
$$;

-- Renames and unlinks stored files in their order, and then calls fs.store_batch with the remaining
-- arguments. An empty directory can be unlinked too.
--
-- The file in_files[n] has the name in_old_names[n] in in_sources[n]. It is unlinked if
-- in_targets[n] is NULL. Otherwise it gets in_new_names[n] there, which is free or belongs to the file
-- in_replaced[n]. If the mount has lost its leases, a change may no longer fit. It is then left out, and
-- its file is returned without a name.
--
-- The epoch is read without the tree's lock. That is safe because the mount's claims keep other clients
-- from opening the files, so each open precedes the read.
CREATE OR REPLACE FUNCTION fs.store_names_and_batch(
    in_home int8, in_user text, in_files int8[], in_sources int8[], in_old_names text[], in_targets int8[],
    in_new_names text[], in_replaced int8[], in_moved_at timestamptz[],
    in_block_size int4, in_directories int8[], in_names text[], in_inodes int8[], in_modes int4[], in_uids int8[],
    in_gids int8[], in_devices int8[], in_links int4[], in_versions int8[], in_data bytea[], in_created timestamptz[],
    in_accessed timestamptz[], in_accessed_ns int4[], in_modified timestamptz[], in_modified_ns int4[],
    in_changed timestamptz[], in_touched int8[], in_touched_at timestamptz[], in_subdirectories int4[])
RETURNS TABLE (inode int8, stored_as text) LANGUAGE plpgsql AS $$
DECLARE
    current    int8;
    source     int8;
    target     int8;
    folder     text;
    new_folder text;
    taken      int8;
    entry_kind int4;
BEGIN
    SELECT epoch INTO current FROM fs.tree WHERE home = in_home AND user_name = in_user;
    FOR n IN 1 .. cardinality(in_files) LOOP
        inode := in_files[n];
        IF in_sources[n] IS DISTINCT FROM source THEN
            source := in_sources[n];
            folder := fs.lock_folder(in_home, in_user, source);
        END IF;
        SELECT kind INTO entry_kind FROM directory WHERE home = in_home AND user_name = in_user AND parent = folder
                                                     AND name = in_old_names[n] AND file_id = inode FOR UPDATE;
        IF entry_kind IS NULL OR entry_kind = 0 AND (in_targets[n] IS NOT NULL OR EXISTS (
            SELECT 1 FROM directory
            WHERE home = in_home AND user_name = in_user AND parent = fs.child_path(folder, in_old_names[n])))
        THEN
            RETURN NEXT;
            CONTINUE;
        ELSIF in_targets[n] IS NULL THEN
            PERFORM fs.remove_name(in_home, in_user, folder, in_old_names[n], current);
            CONTINUE;
        ELSIF in_targets[n] IS DISTINCT FROM target THEN
            target := in_targets[n];
            new_folder := fs.lock_folder(in_home, in_user, target);
        END IF;
        SELECT file_id INTO taken FROM directory
            WHERE home = in_home AND user_name = in_user AND parent = new_folder AND name = in_new_names[n] FOR UPDATE;
        IF taken = in_replaced[n] THEN
            PERFORM fs.remove_name(in_home, in_user, new_folder, in_new_names[n], current);
        ELSIF taken IS NOT NULL OR new_folder IS NULL THEN
            RETURN NEXT;
            CONTINUE;
        END IF;
        UPDATE directory SET parent = new_folder, name = in_new_names[n], changed_at = in_moved_at[n],
                             revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_old_names[n];
    END LOOP;
    RETURN QUERY SELECT * FROM fs.store_batch(
        in_home, in_user, in_block_size, in_directories, in_names, in_inodes, in_modes, in_uids, in_gids, in_devices,
        in_links, in_versions, in_data, in_created, in_accessed, in_accessed_ns, in_modified, in_modified_ns, in_changed,
        in_touched, in_touched_at, in_subdirectories);
END
$$;
