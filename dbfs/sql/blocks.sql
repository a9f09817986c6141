-- Content by inode number. fs.write is a single-partition transaction. The other entry points
-- reach the blocks of both kinds of file.

-- The content of a block after a write of in_data at in_offset.
CREATE OR REPLACE FUNCTION fs.patched_block(in_block bytea, in_offset int4, in_data bytea)
RETURNS bytea LANGUAGE sql IMMUTABLE AS $$
    SELECT substring(in_block, 1, in_offset) || decode(repeat('00', in_offset - octet_length(in_block)), 'hex')
           || in_data || substring(in_block, in_offset + octet_length(in_data) + 1)
$$;

-- Writes in_data at in_start into the blocks of a localized file. Returns the number of new blocks.
CREATE OR REPLACE FUNCTION fs.store_localized(in_home int8, in_inode int8, in_block_size int4, in_start int8,
                                              in_data bytea) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    done  int4 := 0;
    added int4 := 0;
    total int4 := octet_length(in_data);
    block int8;
    at    int4;  -- offset in the block
    n     int4;  -- bytes of this block that are written
    piece bytea;
BEGIN
    WHILE done < total LOOP
        block := (in_start + done) / in_block_size;
        at := (in_start + done) % in_block_size;
        n := least(in_block_size - at, total - done);
        piece := substring(in_data, done + 1, n);
        -- An update that does not mention the old content does not load it.
        IF n = in_block_size THEN
            UPDATE localized_file SET data = piece WHERE home = in_home AND file_id = in_inode AND block_no = block;
        ELSE
            UPDATE localized_file SET data = fs.patched_block(data, at, piece)
                WHERE home = in_home AND file_id = in_inode AND block_no = block;
        END IF;
        IF NOT FOUND THEN
            added := added + 1;
            INSERT INTO localized_file (home, file_id, block_no, data)
                VALUES (in_home, in_inode, block, decode(repeat('00', at), 'hex') || piece);
        END IF;
        done := done + n;
    END LOOP;
    RETURN added;
END
$$;

-- Locks an inode whose content is about to change, and returns it. Unless in_mount is NULL, that
-- mount must still exist: a writer whose file locks have expired must not write.
CREATE OR REPLACE FUNCTION fs.lock_content(in_home int8, in_user text, in_inode int8, in_mount int8)
RETURNS TABLE (kind int4, size int8, block_size int4, blocks int8, mode int4, parent text, name text)
LANGUAGE plpgsql AS $$
BEGIN
    PERFORM fs.check_mount(in_home, in_user, in_mount);
    SELECT d.kind, d.size, d.block_size, CASE WHEN d.size = 0 THEN 0 ELSE d.blocks END, d.mode, d.parent, d.name
        INTO kind, size, block_size, blocks, mode, parent, name FROM directory d
        WHERE d.home = in_home AND d.file_id = in_inode AND d.user_name = in_user LIMIT 1 FOR UPDATE;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such inode: %', in_inode USING ERRCODE = 'FS116';
    ELSIF kind = 0 THEN
        RAISE EXCEPTION '% in % is a directory', name, parent USING ERRCODE = 'FS021';
    END IF;
    RETURN NEXT;
END
$$;

-- The dbfs_* procedures change the row of one path. If it has a revision, they call this to copy the
-- change to the file's other names. They do not count blocks, so the count is dropped.
CREATE OR REPLACE FUNCTION fs.follow_path_write(in_home int8, in_user text, in_parent text, in_name text)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f record;
BEGIN
    SELECT file_id, size, block_size, version, mode INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND revision IS NOT NULL;
    IF f.mode >> 12 <> 8 THEN
        RAISE EXCEPTION '% in % is not a regular file', in_name, in_parent USING ERRCODE = '42809';
    ELSIF FOUND THEN
        UPDATE directory SET size = f.size, block_size = f.block_size, cut_size = f.block_size, version = f.version,
                             modified_at = now(), modified_ns = NULL, changed_at = now(), blocks = NULL,
                             revision = revision + 1
            WHERE home = in_home AND file_id = f.file_id AND user_name = in_user;
    END IF;
END
$$;

-- Records a change of content in all rows of an inode.
CREATE OR REPLACE FUNCTION fs.record_content(in_home int8, in_user text, in_inode int8, in_kind int4, in_size int8,
                                             in_block_size int4, in_blocks int8, in_modified timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE directory SET kind = in_kind, size = in_size, blocks = in_blocks, block_size = in_block_size,
                         cut_size = in_block_size, version = version + 1, modified_at = in_modified, modified_ns = NULL,
                         changed_at = greatest(changed_at, in_modified), revision = coalesce(revision, 0) + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
END
$$;

-- Writes in_data[n] at in_offsets[n], or at the end where that is NULL. Returns false, with no change,
-- if the write is one for fs.write_parallel: the file is parallel, or it has a mode and reaches 4 MiB.
CREATE OR REPLACE FUNCTION fs.write(in_home int8, in_user text, in_inode int8, in_mount int8, in_offsets int8[],
                                    in_data bytea[], in_modified timestamptz) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    start    int8;
    total    int8 := 0;
    new_size int8;
    stored   int8;
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, in_mount);
    FOR n IN 1 .. cardinality(in_data) LOOP
        total := total + octet_length(in_data[n]);
    END LOOP;
    stored := f.blocks * f.block_size;
    IF f.kind = 2 OR (f.mode IS NOT NULL AND stored + total >= 4194304 AND stored <= 8388608 AND f.blocks <= 1024) THEN
        RETURN false;
    END IF;
    new_size := f.size;
    stored := f.blocks;
    FOR n IN 1 .. cardinality(in_data) LOOP
        start := coalesce(in_offsets[n], new_size);
        stored := stored + fs.store_localized(in_home, in_inode, f.block_size, start, in_data[n]);
        new_size := greatest(new_size, start + octet_length(in_data[n]));
    END LOOP;
    PERFORM fs.record_content(in_home, in_user, in_inode, 1, new_size, f.block_size, stored, in_modified);
    RETURN true;
END
$$;

-- Writes in_data, which is not empty, at in_start into the blocks of a parallel file of in_size bytes.
CREATE OR REPLACE FUNCTION fs.store_parallel(in_inode int8, in_block_size int4, in_size int8, in_start int8,
                                             in_data bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    content bytea := in_data;  -- extended to whole blocks below
    stop    int8 := in_start + octet_length(in_data);
    first   int8 := in_start / in_block_size;
    last    int8 := (stop - 1) / in_block_size;
    head    int4 := in_start % in_block_size;  -- bytes of the first block before in_data
    used    int4 := stop % in_block_size;      -- bytes of the last block up to the end of in_data, 0 for all
    edge    int8;
    old     bytea;
    low     int8 := first;
    at_once int4 := greatest(1, 3145728 / in_block_size);
BEGIN
    IF head > 0 THEN
        edge := dbfs_block_key(in_inode, first);
        SELECT p.data INTO old FROM parallel_file p WHERE p.block_key = edge AND p.file_id = in_inode AND p.block_no = first;
        old := substring(coalesce(old, decode('', 'hex')), 1, head);
        content := old || decode(repeat('00', head - octet_length(old)), 'hex') || content;
    END IF;
    IF used > 0 AND stop < in_size THEN
        edge := dbfs_block_key(in_inode, last);
        SELECT p.data INTO old FROM parallel_file p WHERE p.block_key = edge AND p.file_id = in_inode AND p.block_no = last;
        content := content || substring(coalesce(old, decode('', 'hex')), used + 1);
    END IF;
    -- A statement collects its rows first, and more than 4 MiB of them would go to a temporary file.
    WHILE low <= last LOOP
        INSERT INTO parallel_file (block_key, file_id, block_no, data)
            SELECT dbfs_block_key(in_inode, b.n), in_inode, b.n,
                   substring(content, ((b.n - first) * in_block_size)::int4 + 1, in_block_size)
            FROM generate_series(low, least(low + at_once - 1, last)) AS b(n)
            ON CONFLICT (block_key, file_id, block_no) DO UPDATE SET data = EXCLUDED.data;
        low := low + at_once;
    END LOOP;
END
$$;

-- As fs.store_parallel, for bytes within the one block that has the key in_key. It touches only that
-- block's partition. Returns the number of new blocks.
CREATE OR REPLACE FUNCTION fs.store_in_parallel_block(in_key int8, in_inode int8, in_block_size int4, in_start int8,
                                                      in_data bytea) RETURNS int4 LANGUAGE plpgsql AS $$
DECLARE
    block int8 := in_start / in_block_size;
    at    int4 := in_start % in_block_size;
BEGIN
    IF octet_length(in_data) = in_block_size THEN
        UPDATE parallel_file SET data = in_data WHERE block_key = in_key AND file_id = in_inode AND block_no = block;
    ELSE
        UPDATE parallel_file SET data = fs.patched_block(data, at, in_data)
            WHERE block_key = in_key AND file_id = in_inode AND block_no = block;
    END IF;
    IF FOUND THEN
        RETURN 0;
    END IF;
    INSERT INTO parallel_file (block_key, file_id, block_no, data)
        VALUES (in_key, in_inode, block, decode(repeat('00', at), 'hex') || in_data);
    RETURN 1;
END
$$;

-- As fs.write, for a parallel file. A localized file becomes parallel first.
CREATE OR REPLACE FUNCTION fs.write_parallel(in_home int8, in_user text, in_inode int8, in_mount int8,
                                             in_offsets int8[], in_data bytea[], in_modified timestamptz)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    start    int8;
    stop     int8;
    from_key int8;
    to_key   int8;
    added    int8;
    new_size int8;
    stored   int8;
    old_size int8;  -- before the last write, if that is postponed
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, in_mount);
    PERFORM fs.end_claims(in_home, in_user, in_inode);
    IF f.kind = 1 THEN
        -- Access control admits parallel blocks only for a file that is parallel already.
        UPDATE directory SET kind = 2 WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    END IF;
    IF f.kind = 1 AND f.size > 0 THEN
        INSERT INTO parallel_file (block_key, file_id, block_no, data)
            SELECT dbfs_block_key(in_inode, l.block_no), in_inode, l.block_no, l.data FROM localized_file l
            WHERE l.home = in_home AND l.file_id = in_inode;
        DELETE FROM localized_file WHERE home = in_home AND file_id = in_inode;
    END IF;
    new_size := f.size;
    stored := f.blocks;
    FOR n IN 1 .. cardinality(in_data) LOOP
        CONTINUE WHEN octet_length(in_data[n]) = 0;
        start := coalesce(in_offsets[n], new_size);
        stop := start + octet_length(in_data[n]);
        from_key := dbfs_block_key(in_inode, start / f.block_size);
        to_key := dbfs_block_key(in_inode, (stop - 1) / f.block_size);
        IF from_key = to_key THEN
            added := fs.store_in_parallel_block(from_key, in_inode, f.block_size, start, in_data[n]);
        ELSE
            added := to_key - from_key + 1;
            IF stored IS NOT NULL AND start - start % f.block_size < new_size THEN
                added := added - (SELECT count(*) FROM parallel_file
                                  WHERE block_key BETWEEN from_key AND to_key AND file_id = in_inode);
            END IF;
            IF n < cardinality(in_data) THEN
                PERFORM fs.store_parallel(in_inode, f.block_size, new_size, start, in_data[n]);
            ELSE
                old_size := new_size;
            END IF;
        END IF;
        stored := stored + added;
        new_size := greatest(new_size, stop);
    END LOOP;
    PERFORM fs.record_content(in_home, in_user, in_inode, 2, new_size, f.block_size, stored, in_modified);
    -- The blocks come last, because each row that the gateway must fetch restarts the procedure.
    IF old_size IS NOT NULL THEN
        PERFORM fs.store_parallel(in_inode, f.block_size, old_size, start, in_data[cardinality(in_data)]);
    END IF;
END
$$;

-- Deletes the blocks in_first to in_last of a file of in_kind. Returns how many were stored.
CREATE OR REPLACE FUNCTION fs.erase_blocks(in_home int8, in_inode int8, in_kind int4, in_first int8, in_last int8)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    low      int8 := in_first;
    from_key int8;
    to_key   int8;
    deleted  int8;
    erased   int8 := 0;
BEGIN
    -- A statement collects its rows first, and those of a larger range would go to a temporary file.
    WHILE low <= in_last LOOP
        from_key := dbfs_block_key(in_inode, low);
        to_key := dbfs_block_key(in_inode, least(low + 47, in_last));
        IF in_kind = 1 THEN
            DELETE FROM localized_file
                WHERE home = in_home AND file_id = in_inode AND block_no BETWEEN low AND least(low + 47, in_last);
        ELSE
            DELETE FROM parallel_file WHERE block_key BETWEEN from_key AND to_key AND file_id = in_inode;
        END IF;
        GET DIAGNOSTICS deleted = ROW_COUNT;
        erased := erased + deleted;
        low := low + 48;
    END LOOP;
    RETURN erased;
END
$$;

-- How many blocks one transaction deletes: at most 1,024, and at most 16 MiB.
CREATE OR REPLACE FUNCTION fs.blocks_per_step(in_block_size int4) RETURNS int4 LANGUAGE sql IMMUTABLE AS $$
    SELECT least(1024, 16777216 / in_block_size)
$$;

-- Shortens a file towards in_size by one step. Returns true when the file is no longer than that.
CREATE OR REPLACE FUNCTION fs.shrink(in_home int8, in_user text, in_inode int8, in_mount int8, in_size int8)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    keep     int8;  -- blocks that stay in the end
    top      int8;
    low      int8;
    tail     int4;  -- bytes that stay of the last block, 0 for all
    erased   int8;
    edge     int8;
    new_size int8 := in_size;
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, in_mount);
    IF in_size < 0 THEN
        RAISE EXCEPTION 'negative size' USING ERRCODE = '22023';
    ELSIF f.size <= in_size THEN
        RETURN true;
    ELSIF f.kind = 2 THEN
        PERFORM fs.end_claims(in_home, in_user, in_inode);
    END IF;
    keep := (in_size + f.block_size - 1) / f.block_size;
    tail := in_size % f.block_size;
    top := (f.size - 1) / f.block_size;
    low := greatest(keep, top - fs.blocks_per_step(f.block_size) + 1);
    erased := fs.erase_blocks(in_home, in_inode, f.kind, low, top);
    IF low > keep THEN
        new_size := low * f.block_size;
        IF erased = 0 THEN  -- a hole: go to the last stored block at once
            new_size := greatest(in_size, least(new_size, dbfs_written(in_home, in_user, f.parent, f.name)));
        END IF;
    ELSIF tail > 0 AND f.kind = 1 THEN
        UPDATE localized_file SET data = substring(data, 1, tail)
            WHERE home = in_home AND file_id = in_inode AND block_no = keep - 1;
    ELSIF tail > 0 THEN
        edge := dbfs_block_key(in_inode, keep - 1);
        UPDATE parallel_file SET data = substring(data, 1, tail)
            WHERE block_key = edge AND file_id = in_inode AND block_no = keep - 1;
    END IF;
    PERFORM fs.record_content(in_home, in_user, in_inode, f.kind, new_size, f.block_size, f.blocks - erased, now());
    RETURN new_size = in_size;
END
$$;

-- Makes the bytes from in_start up to in_stop read as zeros, and frees whole blocks. The size stays.
-- One call does one step, and returns where the next must start, or NULL at the end.
CREATE OR REPLACE FUNCTION fs.punch(in_home int8, in_user text, in_inode int8, in_mount int8, in_start int8,
                                    in_stop int8) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    f      record;
    stop   int8;
    first  int8;
    next   int8;
    erased int8 := 0;
    edge   int8;
    at     int4;
    zeros  bytea;
    last_key int8;
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, in_mount);
    stop := least(in_stop, f.size);
    IF in_start >= stop THEN
        RETURN NULL;
    ELSIF f.kind = 2 THEN
        PERFORM fs.end_claims(in_home, in_user, in_inode);
    END IF;
    first := in_start / f.block_size;
    at := in_start % f.block_size;
    IF at = 0 AND stop - in_start >= f.block_size THEN
        next := least(stop / f.block_size, first + fs.blocks_per_step(f.block_size)) * f.block_size;
        erased := fs.erase_blocks(in_home, in_inode, f.kind, first, next / f.block_size - 1);
        IF erased = 0 THEN  -- a hole: go to the next stored block at once
            edge := dbfs_block_key(in_inode, first);
            last_key := dbfs_block_key(in_inode, stop / f.block_size);
            IF f.kind = 1 THEN
                SELECT block_no INTO first FROM localized_file
                    WHERE home = in_home AND file_id = in_inode AND block_no > first ORDER BY block_no LIMIT 1;
            ELSE
                SELECT block_no INTO first FROM parallel_file
                    WHERE block_key BETWEEN edge AND last_key AND file_id = in_inode ORDER BY block_key LIMIT 1;
            END IF;
            next := least(stop, first * f.block_size);
        END IF;
    ELSE
        next := least(stop, (first + 1) * f.block_size);
        zeros := decode(repeat('00', (next - in_start)::int4), 'hex');
        edge := dbfs_block_key(in_inode, first);
        UPDATE localized_file SET data = substring(data, 1, at) || zeros || substring(data, at + octet_length(zeros) + 1)
            WHERE home = in_home AND file_id = in_inode AND block_no = first AND octet_length(data) > at;
        UPDATE parallel_file SET data = substring(data, 1, at) || zeros || substring(data, at + octet_length(zeros) + 1)
            WHERE block_key = edge AND file_id = in_inode AND block_no = first AND octet_length(data) > at;
    END IF;
    PERFORM fs.record_content(in_home, in_user, in_inode, f.kind, f.size, f.block_size, f.blocks - erased, now());
    RETURN nullif(next, stop);
END
$$;
