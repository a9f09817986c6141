-- Content of parallel files: each call is one transaction over the home and the partitions of the blocks concerned.

-- Partition key of a block: consecutive blocks of a file go to consecutive slots.
CREATE OR REPLACE FUNCTION dbfs_block_key(in_file_id int8, in_block_no int8) RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT in_file_id % 1073741824 + in_block_no
$$;

-- Writes in_data (not empty) at in_offset of a parallel file, or at its end if in_offset is NULL; the file grows as needed.
-- Returns the new size.
CREATE OR REPLACE FUNCTION dbfs_write_parallel(in_home int8, in_user text, in_parent text, in_name text, in_offset int8,
                                               in_data bytea) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    UPDATE directory SET size = greatest(size, coalesce(in_offset, size) + octet_length(in_data)), version = version + 1,
                         modified_at = now(), cut_size = block_size
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind = 2
        RETURNING file_id, size, block_size, revision INTO f;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such parallel file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    IF f.revision IS NOT NULL THEN
        PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
    END IF;
    PERFORM fs.end_claims(in_home, in_user, f.file_id);
    PERFORM fs.store_parallel(f.file_id, f.block_size, f.size, coalesce(in_offset, f.size - octet_length(in_data)), in_data);
    RETURN f.size;
END
$$;

-- As dbfs_read, for a parallel file; all of it as of one moment.
CREATE OR REPLACE FUNCTION dbfs_read_parallel(in_home int8, in_user text, in_parent text, in_name text, in_offset int8,
                                              in_length int8)
RETURNS TABLE (kind int4, file_size int8, block_size int4, version int8, block_no int8, data bytea)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    id       int8;
    from_key int8;
    to_key   int8;
BEGIN
    SELECT d.kind, d.size, d.block_size, d.version, d.file_id INTO kind, file_size, block_size, version, id FROM directory d
        WHERE d.home = in_home AND d.user_name = in_user AND d.parent = in_parent AND d.name = in_name;
    IF NOT FOUND OR kind <> 2 THEN
        RAISE EXCEPTION 'no such parallel file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    block_no := -1;
    RETURN NEXT;
    from_key := dbfs_block_key(id, in_offset / block_size);
    to_key := dbfs_block_key(id, (least(in_offset + in_length, file_size) - 1) / block_size);
    RETURN QUERY SELECT kind, file_size, block_size, version, p.block_no, p.data FROM parallel_file p
        WHERE p.block_key BETWEEN from_key AND to_key AND p.file_id = id
        ORDER BY p.block_no;
END
$$;

-- Cuts a parallel file to in_size bytes or lengthens it with zeros.
CREATE OR REPLACE FUNCTION dbfs_truncate_parallel(in_home int8, in_user text, in_parent text, in_name text, in_size int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    keep     int8;  -- blocks that stay
    last     int4;  -- bytes in the last one, 0 for all
    from_key int8;
    to_key   int8;
BEGIN
    SELECT kind, file_id, size, block_size INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name FOR UPDATE;
    IF NOT FOUND OR f.kind <> 2 THEN
        RAISE EXCEPTION 'no such parallel file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    PERFORM fs.end_claims(in_home, in_user, f.file_id);
    keep := (in_size + f.block_size - 1) / f.block_size;
    last := in_size % f.block_size;
    IF in_size < f.size THEN
        from_key := dbfs_block_key(f.file_id, keep);
        to_key := dbfs_block_key(f.file_id, (f.size - 1) / f.block_size);
        DELETE FROM parallel_file WHERE block_key BETWEEN from_key AND to_key AND file_id = f.file_id;
        IF last > 0 THEN
            from_key := dbfs_block_key(f.file_id, keep - 1);
            UPDATE parallel_file SET data = substring(data, 1, last)
                WHERE block_key = from_key AND file_id = f.file_id AND block_no = keep - 1;
        END IF;
    END IF;
    UPDATE directory SET size = in_size, version = version + 1, modified_at = now(), cut_size = block_size
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
    PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
END
$$;

-- Deletes a parallel file with its blocks.
CREATE OR REPLACE FUNCTION dbfs_delete_parallel(in_home int8, in_user text, in_parent text, in_name text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM directory WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind = 2;
    IF FOUND THEN
        IF fs.unlink_if_shared(in_home, in_user, in_parent, in_name) THEN
            RETURN;
        END IF;
    END IF;
    PERFORM dbfs_truncate_parallel(in_home, in_user, in_parent, in_name, 0);
    DELETE FROM directory WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
END
$$;

-- Cuts a file of either kind to nothing, however much it is. Its blocks are those of a new file called in_old_name in the same
-- directory then, to be deleted with that. in_file_id is a fresh random number.
CREATE OR REPLACE FUNCTION dbfs_empty(in_home int8, in_user text, in_parent text, in_name text, in_old_name text,
                                      in_file_id int8) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    SELECT kind, file_id, size, block_size, blocks, mode INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind > 0 FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    PERFORM fs.end_claims(in_home, in_user, f.file_id);
    UPDATE directory SET file_id = in_file_id, size = 0, version = version + 1, modified_at = now()
        WHERE home = in_home AND file_id = f.file_id AND user_name = in_user;
    PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
    UPDATE fs.xattr SET inode = in_file_id WHERE home = in_home AND user_name = in_user AND inode = f.file_id;
    -- The quota refuses a row that is inserted, but not one that stops being an alias.
    INSERT INTO directory (home, user_name, parent, name, kind, file_id, size, block_size, cut_size, blocks, mode, is_alias,
                           revision)
        VALUES (in_home, in_user, in_parent, in_old_name, f.kind, f.file_id, f.size, f.block_size, f.block_size, f.blocks,
                f.mode, true, 0);
    UPDATE directory SET is_alias = NULL, revision = 1
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_old_name;
END
$$;

-- Bytes of a file of either kind up to the end of its last block. What is behind are zeros that nobody wrote, perhaps very many.
CREATE OR REPLACE FUNCTION dbfs_written(in_home int8, in_user text, in_parent text, in_name text) RETURNS int8
LANGUAGE plpgsql STABLE AS $$
DECLARE
    f        record;
    last     int8;
    from_key int8;
    to_key   int8;
BEGIN
    SELECT kind, file_id, size, block_size INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    IF f.kind = 1 THEN
        SELECT l.block_no INTO last FROM localized_file l
            WHERE l.home = in_home AND l.file_id = f.file_id ORDER BY l.block_no DESC LIMIT 1;
    ELSE
        from_key := dbfs_block_key(f.file_id, 0);
        to_key := dbfs_block_key(f.file_id, (f.size - 1) / f.block_size);
        SELECT p.block_no INTO last FROM parallel_file p
            WHERE p.block_key BETWEEN from_key AND to_key AND p.file_id = f.file_id ORDER BY p.block_key DESC LIMIT 1;
    END IF;
    -- The last block may end behind the greatest int8.
    IF last >= f.size / f.block_size THEN
        RETURN f.size;
    END IF;
    RETURN (coalesce(last, -1) + 1) * f.block_size;
END
$$;

-- Makes a file in_size bytes long that has no blocks behind them (dbfs_written) and that nobody writes to: none are looked for.
CREATE OR REPLACE FUNCTION dbfs_shorten(in_home int8, in_user text, in_parent text, in_name text, in_size int8) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    UPDATE directory SET size = in_size, version = version + 1, modified_at = now()
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name RETURNING file_id INTO f;
    PERFORM fs.end_claims(in_home, in_user, f.file_id);
    PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
END
$$;

-- Cuts a file of either kind into blocks of in_block_size bytes. Larger files than 4 MiB are copied under another name
-- instead (54000).
CREATE OR REPLACE FUNCTION dbfs_set_block_size(in_home int8, in_user text, in_parent text, in_name text,
                                               in_block_size int4) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    b        record;
    content  bytea := decode('', 'hex');
    from_key int8;
    to_key   int8;
BEGIN
    SELECT kind, file_id, size, block_size INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    IF f.kind = 0 THEN
        RAISE EXCEPTION '% in % is a directory', in_name, in_parent USING ERRCODE = '42809';
    END IF;
    IF f.size > 4194304 THEN
        RAISE EXCEPTION 'file % has % bytes, more than are cut anew in one transaction', in_name, f.size
            USING ERRCODE = '54000', HINT = 'copy it into a new file of that block size, and rename that';
    END IF;
    IF f.kind = 1 THEN
        FOR b IN SELECT l.block_no, l.data FROM localized_file l
                 WHERE l.home = in_home AND l.file_id = f.file_id ORDER BY l.block_no
        LOOP
            content := content
                || decode(repeat('00', (b.block_no * f.block_size)::int4 - octet_length(content)), 'hex') || b.data;
        END LOOP;
        DELETE FROM localized_file WHERE home = in_home AND file_id = f.file_id;
    ELSE
        PERFORM fs.end_claims(in_home, in_user, f.file_id);
        from_key := dbfs_block_key(f.file_id, 0);
        to_key := dbfs_block_key(f.file_id, f.size / f.block_size);
        FOR b IN SELECT p.block_no, p.data FROM parallel_file p
                 WHERE p.block_key BETWEEN from_key AND to_key AND p.file_id = f.file_id ORDER BY p.block_no
        LOOP
            content := content
                || decode(repeat('00', (b.block_no * f.block_size)::int4 - octet_length(content)), 'hex') || b.data;
        END LOOP;
        DELETE FROM parallel_file WHERE block_key BETWEEN from_key AND to_key AND file_id = f.file_id;
    END IF;
    UPDATE directory SET blocks = NULL WHERE home = in_home AND user_name = in_user AND file_id = f.file_id AND blocks >= 0;
    UPDATE directory SET block_size = in_block_size, cut_size = in_block_size, version = version + 1, modified_at = now()
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
    PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
    IF octet_length(content) = 0 THEN
        RETURN;
    ELSIF f.kind = 1 THEN
        PERFORM dbfs_write(in_home, in_user, in_parent, in_name, 0, content);
    ELSE
        PERFORM dbfs_write_parallel(in_home, in_user, in_parent, in_name, 0, content);
    END IF;
END
$$;
