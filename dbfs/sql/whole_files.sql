-- Whole files by user and path, for queries and for transactions that also change other tables.

-- Creates a file, or replaces the content of one. Its directory must exist.
CREATE OR REPLACE FUNCTION fs.write_file(in_user text, in_path text, in_data bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    u         record;
    folder    text := fs.parent_path(in_path);
    entry     text := split_part(in_path, '/', -1);
    inode     int8;
    old_mode  int4;
BEGIN
    SELECT home, block_size INTO u FROM fs_user WHERE user_name = in_user;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such user: %', in_user USING ERRCODE = '58P01';
    ELSIF NOT starts_with(in_path, '/') OR strpos(in_path, '//') > 0 THEN
        RAISE EXCEPTION 'bad path "%"', in_path USING ERRCODE = '22023', HINT = 'paths look like /directory/file';
    ELSIF in_data IS NULL THEN
        RAISE EXCEPTION 'the content of % is NULL', in_path USING ERRCODE = '22004';
    END IF;
    PERFORM fs.check_name(folder, entry);
    SELECT file_id, mode INTO inode, old_mode FROM directory
        WHERE home = u.home AND user_name = in_user AND parent = folder AND name = entry FOR UPDATE;
    IF old_mode >> 12 <> 8 THEN
        RAISE EXCEPTION '% is not a regular file', in_path USING ERRCODE = '42809';
    ELSIF FOUND THEN
        WHILE NOT fs.shrink(u.home, in_user, inode, NULL, 0) LOOP
        END LOOP;
    ELSE
        inode := fs.fresh_number();
        PERFORM dbfs_create(u.home, in_user, fs.parent_path(folder), split_part(folder, '/', -1), folder, entry,
                            1, inode, u.block_size);
    END IF;
    IF NOT fs.write(u.home, in_user, inode, NULL, ARRAY[0::int8], ARRAY[in_data], now()) THEN
        PERFORM fs.write_parallel(u.home, in_user, inode, NULL, ARRAY[0::int8], ARRAY[in_data], now());
    END IF;
END
$$;

-- Returns the content of a file of at most 16 MiB.
CREATE OR REPLACE FUNCTION fs.read_file(in_user text, in_path text) RETURNS bytea LANGUAGE plpgsql STABLE AS $$
DECLARE
    user_home int8 := (SELECT home FROM fs_user WHERE user_name = in_user);
    folder    text := fs.parent_path(in_path);
    entry     text := split_part(in_path, '/', -1);
    f         record;
    from_key  int8;
    to_key    int8;
BEGIN
    SELECT kind, file_id, size, block_size, mode INTO f FROM directory
        WHERE home = user_home AND user_name = in_user AND parent = folder AND name = entry;
    IF NOT FOUND OR NOT starts_with(in_path, '/') THEN
        RAISE EXCEPTION 'no such file: %', in_path USING ERRCODE = '58P01';
    ELSIF f.kind = 0 OR f.mode >> 12 <> 8 THEN
        RAISE EXCEPTION '% is not a regular file', in_path USING ERRCODE = '42809';
    ELSIF f.size > 16777216 THEN
        RAISE EXCEPTION '% has % bytes, more than 16 MiB', in_path, f.size
            USING ERRCODE = '54000', HINT = 'read it in ranges with dbfs_read';
    END IF;
    from_key := dbfs_block_key(f.file_id, 0);
    to_key := dbfs_block_key(f.file_id, (f.size - 1) / f.block_size);
    -- Each block is preceded by the zeros of the hole before it. An empty block marks the end.
    RETURN (
        WITH part AS (
            SELECT block_no * f.block_size AS start, data FROM localized_file
            WHERE home = user_home AND file_id = f.file_id
            UNION ALL
            SELECT block_no * f.block_size, data FROM parallel_file
            WHERE f.kind = 2 AND block_key BETWEEN from_key AND to_key AND file_id = f.file_id
            UNION ALL
            SELECT f.size, decode('', 'hex')
        ), spaced AS (
            SELECT start, data, start - coalesce(lag(start + octet_length(data)) OVER (ORDER BY start), 0) AS hole FROM part
        )
        SELECT string_agg(decode(repeat('00', hole::int4), 'hex') || data, decode('', 'hex') ORDER BY start) FROM spaced
    );
END
$$;
