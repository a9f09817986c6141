-- Names, by the inode number of their directory. Each call is a single-partition transaction.
-- Besides the errors of names.sql, SQLSTATE FSnnn stands for the Linux error number nnn.

CREATE OR REPLACE FUNCTION fs.child_path(in_parent text, in_name text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_parent = '/' THEN '' ELSE in_parent END || '/' || in_name
$$;

CREATE OR REPLACE FUNCTION fs.parent_path(in_path text) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT coalesce(nullif(left(in_path, -length(split_part(in_path, '/', -1)) - 1), ''), '/')
$$;

-- The name under which an inode is detached at an epoch. Names sort by epoch.
CREATE OR REPLACE FUNCTION fs.detached_name(in_epoch int8, in_inode int8) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT lpad(in_epoch::text, 19, '0') || lpad(in_inode::text, 19, '0')
$$;

-- True for a detached row that a restore or an undo has replaced, or that is below such a directory.
CREATE OR REPLACE FUNCTION fs.is_retired(in_parent text, in_name text) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT starts_with(in_parent, '~') AND right(split_part(in_parent || '/' || in_name, '/', 2), 1) = 'r'
$$;

-- True in a branch, for the creation time of an inode that the trunk has too. A mount of the trunk may
-- have it open at the merge, so the branch only detaches it.
CREATE OR REPLACE FUNCTION fs.predates_branch(in_created_at timestamptz) RETURNS bool LANGUAGE sql STABLE AS $$
    SELECT coalesce(in_created_at <= to_timestamp(nullif(current_setting('dbos.branch_stamp', true), '')::float8 / 1e6),
                    false)
$$;

-- Locks the tree and returns its epoch.
CREATE OR REPLACE FUNCTION fs.lock_tree(in_home int8, in_user text) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    current int8;
BEGIN
    LOOP
        SELECT epoch INTO current FROM fs.tree WHERE home = in_home AND user_name = in_user FOR UPDATE;
        EXIT WHEN FOUND;
        INSERT INTO fs.tree (home, user_name) VALUES (in_home, in_user) ON CONFLICT DO NOTHING;
        INSERT INTO fs.root (home, user_name) VALUES (in_home, in_user) ON CONFLICT DO NOTHING;
    END LOOP;
    RETURN current;
END
$$;

-- Locks a directory whose entries are about to change, updates its times, and returns its path.
CREATE OR REPLACE FUNCTION fs.touch_directory(in_home int8, in_user text, in_inode int8,
                                              OUT path text, OUT dir_mode int4, OUT dir_gid int8)
LANGUAGE plpgsql AS $$
DECLARE
    dir_kind int4;
BEGIN
    IF in_inode = -1 THEN
        UPDATE fs.root SET modified_at = now(), modified_ns = NULL, changed_at = now()
            WHERE home = in_home AND user_name = in_user RETURNING '/'::text, mode, gid INTO path, dir_mode, dir_gid;
        RETURN;
    END IF;
    UPDATE directory SET modified_at = now(), modified_ns = NULL, changed_at = now(),
                         revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user
        RETURNING fs.child_path(parent, name), mode, gid, kind INTO path, dir_mode, dir_gid, dir_kind;
    -- What is created in a tree that fs.graft has replaced would be lost.
    IF NOT FOUND OR fs.is_retired(path, '') THEN
        RAISE EXCEPTION 'no such directory: inode %', in_inode USING ERRCODE = '58P01';
    ELSIF dir_kind <> 0 THEN
        RAISE EXCEPTION 'not a directory: %', path USING ERRCODE = 'FS020';
    END IF;
END
$$;

-- Updates the times of up to two directories, by path, for a change of their entries by path. It does
-- not lock the tree, so a long dbfs_rename delays no change in other directories.
CREATE OR REPLACE FUNCTION fs.touch_paths(in_home int8, in_user text, in_first text, in_second text)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    path      text;
    up_parent text;
    up_name   text;
BEGIN
    FOREACH path IN ARRAY ARRAY[in_first, nullif(in_second, in_first)] LOOP
        IF path = '/' THEN
            INSERT INTO fs.root (home, user_name) VALUES (in_home, in_user)
                ON CONFLICT (home, user_name) DO UPDATE SET modified_at = now(), modified_ns = NULL, changed_at = now();
        ELSIF path IS NOT NULL THEN
            up_parent := fs.parent_path(path);
            up_name := split_part(path, '/', -1);
            UPDATE directory SET modified_at = now(), modified_ns = NULL, changed_at = now(),
                                 revision = coalesce(revision, 0) + 1
                WHERE home = in_home AND user_name = in_user AND parent = up_parent AND name = up_name AND kind = 0;
        END IF;
    END LOOP;
    RETURN true;
END
$$;

-- Changes the link count of a directory that gains or loses a subdirectory, if it has a count.
CREATE OR REPLACE FUNCTION fs.count_subdirectory(in_home int8, in_user text, in_path text, in_change int4)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    up_parent text := fs.parent_path(in_path);
    up_name   text := split_part(in_path, '/', -1);
BEGIN
    UPDATE directory SET links = links + in_change
        WHERE home = in_home AND user_name = in_user AND parent = up_parent AND name = up_name AND links > 0
          AND in_path <> '~';
END
$$;

-- Raises an error unless in_name is a valid name for an entry of in_parent.
CREATE OR REPLACE FUNCTION fs.check_name(in_parent text, in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_name IN ('', '.', '..') OR strpos(in_name, '/') > 0 THEN
        RAISE EXCEPTION 'bad name "%"', in_name USING ERRCODE = '22023';
    ELSIF length(in_name) > 255 OR octet_length(in_parent) + octet_length(in_name) > 32768 THEN
        RAISE EXCEPTION 'file name too long: %', in_name USING ERRCODE = 'FS036';
    END IF;
END
$$;

-- Creates an inode of any type. in_inode is a fresh random positive number, and in_mode has the type
-- bits. in_data is the content of a file or the target of a symbolic link. If in_directory is NULL,
-- the inode is created detached. Returns the attributes that the caller cannot know.
CREATE OR REPLACE FUNCTION fs.create_inode(in_home int8, in_user text, in_directory int8, in_name text,
                                           in_inode int8, in_mode int4, in_uid int8, in_gid int8, in_device int8,
                                           in_block_size int4, in_data bytea)
RETURNS TABLE (folder text, entry text, new_mode int4, new_gid int8, new_links int4, created timestamptz)
LANGUAGE plpgsql AS $$
DECLARE
    current  int8 := fs.lock_tree(in_home, in_user);
    is_dir   bool := in_mode >> 12 = 4;
    d        record;
    bytes    int8 := coalesce(octet_length(in_data), 0);
BEGIN
    new_mode := in_mode;
    new_gid := in_gid;
    new_links := CASE WHEN is_dir THEN 2 WHEN in_directory IS NULL THEN 0 ELSE 1 END;
    created := now();
    IF in_directory IS NULL THEN
        folder := '~';
        entry := fs.detached_name(current, in_inode);
    ELSE
        SELECT * INTO d FROM fs.touch_directory(in_home, in_user, in_directory);
        folder := d.path;
        entry := in_name;
        PERFORM fs.check_name(folder, entry);
        -- The set-group-ID bit of a directory passes on its group, and itself to subdirectories.
        IF d.dir_mode & 1024 <> 0 THEN
            new_gid := d.dir_gid;
            new_mode := new_mode | (1024 * is_dir::int4);
        END IF;
    END IF;
    INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, block_size, cut_size, mode, uid, gid,
                           device, links, blocks, changed_at, revision)
        VALUES (in_home, in_user, folder, entry, 1 - is_dir::int4, in_inode, bytes, in_block_size, in_block_size,
                new_mode, in_uid, new_gid, in_device, new_links, (bytes + in_block_size - 1) / in_block_size, now(), 1)
        ON CONFLICT DO NOTHING;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'exists already: % in %', entry, folder USING ERRCODE = '58P02';
    ELSIF is_dir THEN
        PERFORM fs.count_subdirectory(in_home, in_user, folder, 1);
    ELSIF bytes > 0 THEN
        PERFORM fs.store_localized(in_home, in_inode, in_block_size, 0, in_data);
    END IF;
    RETURN NEXT;
END
$$;

-- Locks and returns the row that has the link count of a file with more than 8 names. See
-- 0008_many_links.sql.
CREATE OR REPLACE FUNCTION fs.lock_original(in_home int8, in_user text, in_inode int8,
                                            OUT folder text, OUT entry text, OUT names int4)
LANGUAGE plpgsql AS $$
BEGIN
    SELECT parent, name, links INTO folder, entry, names FROM directory
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user
          AND links > 8 AND kind <> 0 AND is_alias IS NOT TRUE FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the hard links of inode % differ', in_inode
            USING ERRCODE = 'XX001', HINT = 'run `dbos fs check`';
    END IF;
END
$$;

-- Gives a file one more name. A detached file gets its first. It is whole only if in_mount, which has
-- held it, has not expired.
CREATE OR REPLACE FUNCTION fs.link(in_home int8, in_user text, in_inode int8, in_mount int8, in_directory int8,
                                   in_name text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    folder   text;
    f        record;
    original record;
BEGIN
    PERFORM fs.lock_tree(in_home, in_user);
    PERFORM fs.check_mount(in_home, in_user, in_mount);
    SELECT path INTO folder FROM fs.touch_directory(in_home, in_user, in_directory);
    PERFORM fs.check_name(folder, in_name);
    PERFORM 1 FROM directory WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name;
    IF FOUND THEN
        RAISE EXCEPTION 'exists already: % in %', in_name, folder USING ERRCODE = '58P02';
    END IF;
    SELECT kind, links INTO f FROM directory WHERE home = in_home AND file_id = in_inode AND user_name = in_user LIMIT 1;
    IF f.kind <> 0 AND f.links > 8 THEN
        -- A writer locks any one row, and then updates the rows that it sees. At this level it would
        -- miss the new one without an error.
        IF current_setting('transaction_isolation') IN ('read committed', 'read uncommitted') THEN
            PERFORM 1 FROM directory WHERE home = in_home AND file_id = in_inode AND user_name = in_user FOR UPDATE;
        END IF;
        SELECT * INTO original FROM fs.lock_original(in_home, in_user, in_inode);
        UPDATE directory SET links = links + 1, changed_at = now(), revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND user_name = in_user AND parent = original.folder AND name = original.entry
            RETURNING * INTO f;
    ELSE
        UPDATE directory SET links = coalesce(links, 1) + 1, changed_at = now(), revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
        SELECT * INTO f FROM directory WHERE home = in_home AND file_id = in_inode AND user_name = in_user LIMIT 1;
    END IF;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file: inode %', in_inode USING ERRCODE = '58P01';
    ELSIF f.kind = 0 THEN
        RAISE EXCEPTION 'a directory cannot have a hard link' USING ERRCODE = 'FS001';
    ELSIF f.links > 1000 THEN
        RAISE EXCEPTION 'too many links: a file may have 1000' USING ERRCODE = 'FS031';
    ELSIF f.parent = '~' THEN
        UPDATE directory SET parent = folder, name = in_name
            WHERE home = in_home AND user_name = in_user AND parent = f.parent AND name = f.name;
        PERFORM 1 FROM fs.quota WHERE home = in_home AND user_name = in_user AND used_bytes > limit_bytes;
        IF FOUND AND f.size > 0 THEN
            RAISE EXCEPTION 'disk quota exceeded for user %', in_user USING ERRCODE = 'FS122';
        END IF;
        RETURN;
    END IF;
    INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, block_size, version, created_at,
                           modified_at, cut_size, mode, uid, gid, device, links, is_alias, blocks, xattrs,
                           accessed_at, accessed_ns, modified_ns, changed_at, revision)
        VALUES (in_home, in_user, folder, in_name, f.kind, f.file_id, f.size, f.block_size, f.version, f.created_at,
                f.modified_at, f.cut_size, f.mode, f.uid, f.gid, f.device, least(f.links, 9), true, f.blocks, f.xattrs,
                f.accessed_at, f.accessed_ns, f.modified_ns, f.changed_at, f.revision);
END
$$;

-- Detaches a file that has no other name. Returns false, with no change, for any other entry. A file of
-- a detached tree stays retired.
CREATE OR REPLACE FUNCTION fs.detach_file(in_home int8, in_user text, in_parent text, in_name text, in_epoch int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    UPDATE directory SET parent = '~', links = 0, changed_at = now(), revision = coalesce(revision, 0) + 1,
                         name = fs.detached_name(in_epoch, file_id) || CASE WHEN starts_with(parent, '~') THEN 'r' ELSE '' END
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name
          AND kind <> 0 AND coalesce(links, 1) <= 1;
    RETURN FOUND;
END
$$;

-- Removes an existing name, by path. The caller has locked the tree. A file that loses its last name
-- is detached, and fs.collect deletes it when no mount has it open.
CREATE OR REPLACE FUNCTION fs.remove_name(in_home int8, in_user text, in_parent text, in_name text, in_epoch int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f           record;
    -- The row that is the original afterwards, if this call must know it.
    heir_parent text;
    heir_name   text;
    old_links   int4;
BEGIN
    IF fs.detach_file(in_home, in_user, in_parent, in_name, in_epoch) THEN
        RETURN;
    END IF;
    DELETE FROM directory WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name
        RETURNING kind, file_id, is_alias, links INTO f;
    IF f.kind = 0 THEN
        DELETE FROM fs.xattr WHERE home = in_home AND user_name = in_user AND inode = f.file_id;
        PERFORM fs.count_subdirectory(in_home, in_user, in_parent, -1);
        RETURN;
    END IF;
    old_links := f.links;
    IF f.is_alias IS NOT TRUE THEN
        SELECT parent, name INTO heir_parent, heir_name FROM directory
            WHERE home = in_home AND file_id = f.file_id AND user_name = in_user LIMIT 1 FOR UPDATE;
    ELSIF f.links > 8 THEN
        SELECT folder, entry, names INTO heir_parent, heir_name, old_links
            FROM fs.lock_original(in_home, in_user, f.file_id);
    END IF;
    IF old_links - 1 > 8 THEN
        UPDATE directory SET links = old_links - 1, changed_at = now(), revision = revision + 1,
                             is_alias = CASE WHEN is_alias THEN false ELSE is_alias END
            WHERE home = in_home AND user_name = in_user AND parent = heir_parent AND name = heir_name;
    ELSE
        UPDATE directory SET links = old_links - 1, changed_at = now(), revision = revision + 1,
                             is_alias = is_alias AND (f.is_alias IS TRUE OR parent <> heir_parent OR name <> heir_name)
            WHERE home = in_home AND file_id = f.file_id AND user_name = in_user;
    END IF;
END
$$;

-- Raises an error unless the entry, which is of in_kind, can be removed as a directory or as a file.
CREATE OR REPLACE FUNCTION fs.check_removable(in_home int8, in_user text, in_path text, in_kind int4,
                                              in_as_directory bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_kind = 0 AND NOT in_as_directory THEN
        RAISE EXCEPTION '% is a directory', in_path USING ERRCODE = 'FS021';
    ELSIF in_kind <> 0 AND in_as_directory THEN
        RAISE EXCEPTION 'not a directory: %', in_path USING ERRCODE = 'FS020';
    ELSIF in_kind = 0 THEN
        PERFORM name FROM directory WHERE home = in_home AND user_name = in_user AND parent = in_path LIMIT 1;
        IF FOUND THEN
            RAISE EXCEPTION 'directory not empty: %', in_path USING ERRCODE = '55000';
        END IF;
    END IF;
END
$$;

-- unlink, or rmdir.
CREATE OR REPLACE FUNCTION fs.unlink(in_home int8, in_user text, in_directory int8, in_name text,
                                     in_as_directory bool) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    current    int8 := fs.lock_tree(in_home, in_user);
    folder     text;
    entry_kind int4;
BEGIN
    SELECT path INTO folder FROM fs.touch_directory(in_home, in_user, in_directory);
    IF NOT in_as_directory AND fs.detach_file(in_home, in_user, folder, in_name, current) THEN
        RETURN;
    END IF;
    SELECT kind INTO entry_kind FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file or directory: % in %', in_name, folder USING ERRCODE = '58P01';
    END IF;
    IF entry_kind = 0 OR in_as_directory THEN
        PERFORM fs.check_removable(in_home, in_user, fs.child_path(folder, in_name), entry_kind, in_as_directory);
    END IF;
    PERFORM fs.remove_name(in_home, in_user, folder, in_name, current);
END
$$;

-- Moves all rows below the directory in_from to the directory in_to. The cost grows with their number.
CREATE OR REPLACE FUNCTION fs.move_contents(in_home int8, in_user text, in_from text, in_to text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    -- '0' is the character after '/'.
    low    text := fs.child_path(in_from, '');
    high   text := left(low, -1) || '0';
    inside int8;
    below  int8;
    locked int8 := 0;
BEGIN
    -- dbfs_create locks only the directory in which it creates. Lock until no new one appears.
    -- One range from in_from to high would also cover siblings, such as /a.old beside /a.
    LOOP
        PERFORM 1 FROM directory
            WHERE home = in_home AND user_name = in_user AND kind = 0 AND parent = in_from FOR UPDATE;
        GET DIAGNOSTICS inside = ROW_COUNT;
        PERFORM 1 FROM directory
            WHERE home = in_home AND user_name = in_user AND kind = 0
              AND parent >= low COLLATE "C" AND parent < high COLLATE "C" FOR UPDATE;
        GET DIAGNOSTICS below = ROW_COUNT;
        EXIT WHEN inside + below = locked;
        locked := inside + below;
    END LOOP;
    UPDATE directory SET parent = in_to WHERE home = in_home AND user_name = in_user AND parent = in_from;
    UPDATE directory SET parent = fs.child_path(in_to, substring(parent, length(low) + 1))
        WHERE home = in_home AND user_name = in_user AND parent >= low COLLATE "C" AND parent < high COLLATE "C";
END
$$;

-- Moves an existing entry to a free name, by paths.
CREATE OR REPLACE FUNCTION fs.move_entry(in_home int8, in_user text, in_parent text, in_name text,
                                         in_new_parent text, in_new_name text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    original record;
BEGIN
    UPDATE directory SET parent = in_new_parent, name = in_new_name, changed_at = now(),
                         revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name
        RETURNING kind, file_id, links, is_alias, revision INTO f;
    IF f.kind = 0 THEN
        PERFORM fs.move_contents(in_home, in_user, fs.child_path(in_parent, in_name),
                                 fs.child_path(in_new_parent, in_new_name));
        PERFORM fs.count_subdirectory(in_home, in_user, in_parent, -1);
        PERFORM fs.count_subdirectory(in_home, in_user, in_new_parent, 1);
    ELSIF f.links > 8 AND f.is_alias THEN
        SELECT * INTO original FROM fs.lock_original(in_home, in_user, f.file_id);
        UPDATE directory SET changed_at = now(), revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND user_name = in_user AND parent = original.folder AND name = original.entry;
    ELSIF f.links BETWEEN 2 AND 8 THEN
        UPDATE directory SET changed_at = now(), revision = f.revision
            WHERE home = in_home AND file_id = f.file_id AND user_name = in_user;
    END IF;
END
$$;

-- in_how says what happens to an entry with the new name: 'replace', 'refuse' or 'exchange'.
-- The rename of a directory does not lock the tree, so a long move delays no change in other directories.
CREATE OR REPLACE FUNCTION fs.rename(in_home int8, in_user text, in_directory int8, in_name text,
                                     in_new_directory int8, in_new_name text, in_how text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    current    int8;
    folder     text;
    new_folder text;
    old_path   text;
    new_path   text;
    source     record;
    target     record;
BEGIN
    IF in_how NOT IN ('replace', 'refuse', 'exchange') THEN
        RAISE EXCEPTION 'unknown kind of rename "%"', in_how USING ERRCODE = '22023';
    END IF;
    -- The tree's lock comes before all others. It also creates the row of the root.
    SELECT fs.child_path(parent, name) INTO folder FROM directory
        WHERE home = in_home AND file_id = in_directory AND user_name = in_user;
    folder := coalesce(folder, '/');
    PERFORM 1 FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name AND kind = 0;
    IF NOT FOUND OR NOT EXISTS (SELECT 1 FROM fs.root WHERE home = in_home AND user_name = in_user) THEN
        current := fs.lock_tree(in_home, in_user);
    END IF;
    SELECT path INTO folder FROM fs.touch_directory(in_home, in_user, in_directory);
    new_folder := folder;
    IF in_new_directory <> in_directory THEN
        SELECT path INTO new_folder FROM fs.touch_directory(in_home, in_user, in_new_directory);
    END IF;
    PERFORM fs.check_name(new_folder, in_new_name);
    SELECT kind, file_id INTO target FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = new_folder AND name = in_new_name FOR UPDATE;
    IF NOT FOUND AND in_how <> 'exchange' THEN
        -- A file with one name moves to a free one.
        UPDATE directory SET parent = new_folder, name = in_new_name, changed_at = now(), revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name
              AND kind <> 0 AND coalesce(links, 1) <= 1;
        IF FOUND THEN
            RETURN;
        END IF;
    END IF;
    old_path := fs.child_path(folder, in_name);
    new_path := fs.child_path(new_folder, in_new_name);
    SELECT kind, file_id INTO source FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name FOR UPDATE;
    IF source.kind IS NULL OR (target.kind IS NULL AND in_how = 'exchange') THEN
        RAISE EXCEPTION 'no such file or directory: %', CASE WHEN source.kind IS NULL THEN old_path ELSE new_path END
            USING ERRCODE = '58P01';
    ELSIF target.kind IS NOT NULL AND in_how = 'refuse' THEN
        RAISE EXCEPTION 'exists already: %', new_path USING ERRCODE = '58P02';
    ELSIF starts_with(new_path, old_path || '/') OR (in_how = 'exchange' AND starts_with(old_path, new_path || '/')) THEN
        RAISE EXCEPTION 'cannot move a directory into itself' USING ERRCODE = '22023';
    ELSIF source.file_id = target.file_id THEN
        RETURN;
    ELSIF in_how = 'exchange' THEN
        -- No entry has the name '/'.
        PERFORM fs.move_entry(in_home, in_user, new_folder, in_new_name, new_folder, '/');
        PERFORM fs.move_entry(in_home, in_user, folder, in_name, new_folder, in_new_name);
        PERFORM fs.move_entry(in_home, in_user, new_folder, '/', folder, in_name);
        RETURN;
    ELSIF target.kind IS NOT NULL THEN
        PERFORM fs.check_removable(in_home, in_user, new_path, target.kind, source.kind = 0);
        IF target.kind <> 0 AND current IS NULL THEN
            current := fs.lock_tree(in_home, in_user);
        END IF;
        PERFORM fs.remove_name(in_home, in_user, new_folder, in_new_name, current);
    END IF;
    PERFORM fs.move_entry(in_home, in_user, folder, in_name, new_folder, in_new_name);
END
$$;

-- Puts a file, or a detached directory with all that is below it, in the place of an entry, whatever
-- is there. What was there is retired. If in_name is NULL, the contents of the root are replaced.
CREATE OR REPLACE FUNCTION fs.graft(in_home int8, in_user text, in_inode int8, in_mount int8, in_directory int8,
                                    in_name text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    current int8 := fs.lock_tree(in_home, in_user);
    folder  text;
    staged  record;
    old     record;
    used    int8;
    retired text := fs.detached_name(current, in_inode) || 'r';
BEGIN
    SELECT path INTO folder FROM fs.touch_directory(in_home, in_user, in_directory);
    PERFORM fs.check_mount(in_home, in_user, in_mount);
    SELECT used_bytes INTO used FROM fs.quota WHERE home = in_home AND user_name = in_user;
    SELECT kind, name INTO staged FROM directory
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user AND (parent = '~' OR kind <> 0)
        LIMIT 1 FOR UPDATE;
    IF NOT FOUND OR (in_name IS NULL AND staged.kind <> 0) THEN
        RAISE EXCEPTION 'no detached inode %', in_inode USING ERRCODE = 'FS116';
    END IF;
    IF in_name IS NULL THEN
        PERFORM fs.move_contents(in_home, in_user, '/', '~/' || retired);
        PERFORM fs.move_contents(in_home, in_user, '~/' || staged.name, '/');
        UPDATE directory SET name = retired
            WHERE home = in_home AND user_name = in_user AND parent = '~' AND name = staged.name;
    ELSE
        SELECT kind, file_id INTO old FROM directory
            WHERE home = in_home AND user_name = in_user AND parent = folder AND name = in_name FOR UPDATE;
        IF old.kind = 0 THEN
            PERFORM fs.move_entry(in_home, in_user, folder, in_name, '~', retired);
        ELSIF old.kind IS NOT NULL THEN
            PERFORM fs.retire_name(in_home, in_user, folder, in_name, current);
        END IF;
        IF staged.kind = 0 THEN
            PERFORM fs.check_name(folder, in_name);
            PERFORM fs.move_entry(in_home, in_user, '~', staged.name, folder, in_name);
        ELSE
            PERFORM fs.link(in_home, in_user, in_inode, NULL, in_directory, in_name);
        END IF;
    END IF;
    PERFORM 1 FROM fs.quota
        WHERE home = in_home AND user_name = in_user AND used_bytes > greatest(limit_bytes, used);
    IF FOUND THEN
        RAISE EXCEPTION 'disk quota exceeded for user %', in_user USING ERRCODE = 'FS122';
    END IF;
END
$$;

-- For the dbfs_* procedures that delete a file. If the file has other names, may be open, or has what
-- they do not know of, this removes only its name and returns true.
-- Otherwise the caller deletes the row and the blocks.
CREATE OR REPLACE FUNCTION fs.unlink_if_shared(in_home int8, in_user text, in_parent text, in_name text)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    t          record;
    f          record;
    is_mounted bool;
BEGIN
    SELECT epoch, mounted_until INTO t FROM fs.tree WHERE home = in_home AND user_name = in_user FOR UPDATE;
    is_mounted := t.mounted_until > now();
    IF NOT is_mounted THEN
        -- Heartbeats cannot extend mounted_until while another transaction holds the tree's lock.
        is_mounted := EXISTS (SELECT 1 FROM fs.mount WHERE home = in_home AND user_name = in_user
                                                       AND last_seen > now() - interval '5 minutes');
    END IF;
    SELECT links, xattrs, created_at, fs.stored_bytes(size, blocks, block_size) < size AS has_holes INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind <> 0 FOR UPDATE;
    IF FOUND AND (f.links > 1 OR f.xattrs > 0 OR f.has_holes OR is_mounted OR fs.predates_branch(f.created_at)) THEN
        PERFORM fs.remove_name(in_home, in_user, in_parent, in_name, coalesce(t.epoch, 0));
        RETURN true;
    END IF;
    RETURN false;
END
$$;
