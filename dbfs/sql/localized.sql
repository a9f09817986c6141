-- Content of localized files: every call is one transaction on the owner's home partition.

-- Writes in_data at in_offset of a localized file, or at its end if in_offset is NULL; the file grows as needed. Returns the
-- new size. NULL: it is a parallel file, and nothing was done (dbfs_write_parallel).
CREATE OR REPLACE FUNCTION dbfs_write(in_home int8, in_user text, in_parent text, in_name text, in_offset int8,
                                      in_data bytea) RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    f     record;
    other record;
    total int4 := octet_length(in_data);
    start int8;
BEGIN
    UPDATE directory SET size = greatest(size, coalesce(in_offset, size) + total), version = version + 1,
                         modified_at = now(), cut_size = block_size
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind = 1 AND total > 0
        RETURNING file_id, size, block_size, revision INTO f;
    IF NOT FOUND THEN
        SELECT kind, size, block_size INTO other FROM directory
            WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
        IF NOT FOUND THEN
            RAISE EXCEPTION 'no such file: % in %', in_name, in_parent USING ERRCODE = '58P01';
        END IF;
        IF other.kind = 0 THEN
            RAISE EXCEPTION '% in % is a directory', in_name, in_parent USING ERRCODE = '42809';
        END IF;
        IF total = 0 THEN
            RETURN other.size;
        END IF;
        -- What dbfs_write_parallel is given.
        IF total > 1023 * other.block_size::int8 THEN
            RAISE EXCEPTION 'a write of % bytes, at most %', total, 1023 * other.block_size::int8
                USING ERRCODE = '54000', HINT = 'write it in several pieces';
        END IF;
        RETURN NULL;
    END IF;
    IF f.revision IS NOT NULL THEN
        PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
    END IF;
    start := coalesce(in_offset, f.size - total);
    -- One whole block, as most writes are.
    IF total = f.block_size AND start % total = 0 THEN
        INSERT INTO localized_file (home, file_id, block_no, data) VALUES (in_home, f.file_id, start / total, in_data)
            ON CONFLICT (home, file_id, block_no) DO UPDATE SET data = EXCLUDED.data;
        RETURN f.size;
    END IF;
    PERFORM fs.store_localized(in_home, f.file_id, f.block_size, start, in_data);
    RETURN f.size;
END
$$;

-- Opens bytes in_offset to in_offset + in_length of a file for reading: a first row with block_no -1 tells kind, size, block
-- size and version; then, for a localized file, one row for each block in that range that is there. What is missing within
-- the size is zeros. The blocks of a parallel file are read by dbfs_read_parallel.
CREATE OR REPLACE FUNCTION dbfs_read(in_home int8, in_user text, in_parent text, in_name text, in_offset int8,
                                     in_length int8)
RETURNS TABLE (kind int4, file_size int8, block_size int4, version int8, block_no int8, data bytea)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    id int8;
BEGIN
    SELECT d.kind, d.size, d.block_size, d.version, d.file_id INTO kind, file_size, block_size, version, id FROM directory d
        WHERE d.home = in_home AND d.user_name = in_user AND d.parent = in_parent AND d.name = in_name;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    IF kind = 0 THEN
        RAISE EXCEPTION '% in % is a directory', in_name, in_parent USING ERRCODE = '42809';
    END IF;
    block_no := -1;
    RETURN NEXT;
    IF kind = 1 THEN
        RETURN QUERY SELECT kind, file_size, block_size, version, l.block_no, l.data FROM localized_file l
            WHERE l.home = in_home AND l.file_id = id
              AND l.block_no BETWEEN in_offset / block_size AND (in_offset + in_length - 1) / block_size
            ORDER BY l.block_no;
    END IF;
END
$$;

-- Cuts a localized file to in_size bytes or lengthens it with zeros.
CREATE OR REPLACE FUNCTION dbfs_truncate(in_home int8, in_user text, in_parent text, in_name text, in_size int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f     record;
    keep  int8;  -- blocks that stay
    last  int4;  -- bytes in the last one, 0 for all
BEGIN
    SELECT kind, file_id, size, block_size INTO f FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name FOR UPDATE;
    IF NOT FOUND OR f.kind <> 1 THEN
        RAISE EXCEPTION 'no such localized file: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
    keep := (in_size + f.block_size - 1) / f.block_size;
    last := in_size % f.block_size;
    DELETE FROM localized_file WHERE home = in_home AND file_id = f.file_id AND block_no >= keep;
    IF last > 0 AND in_size < f.size THEN
        UPDATE localized_file SET data = substring(data, 1, last)
            WHERE home = in_home AND file_id = f.file_id AND block_no = keep - 1;
    END IF;
    UPDATE directory SET size = in_size, version = version + 1, modified_at = now(), cut_size = block_size
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
    PERFORM fs.follow_path_write(in_home, in_user, in_parent, in_name);
END
$$;

-- Writes in_data[n] at in_offsets[n] of file in_names[n] in in_parents[n], one after another, as dbfs_write does: all or nothing.
CREATE OR REPLACE FUNCTION dbfs_write_many(in_home int8, in_user text, in_parents text[], in_names text[],
                                           in_offsets int8[], in_data bytea[]) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    f      record;  -- of NULLs if dbfs_write has to look
    folder text;
    file   text;
    stored int8;
BEGIN
    FOR n IN 1 .. cardinality(in_names) LOOP
        IF n = 1 OR in_names[n] <> file OR in_parents[n] <> folder THEN
            folder := in_parents[n];
            file := in_names[n];
            UPDATE directory SET version = version + 1, modified_at = now()
                WHERE home = in_home AND user_name = in_user AND parent = folder AND name = file AND kind = 1
                  AND octet_length(in_data[n]) > 0
                RETURNING file_id, size, block_size::int8, revision INTO f;  -- int8, as what it is compared with
            IF f.revision IS NOT NULL THEN
                PERFORM fs.follow_path_write(in_home, in_user, folder, file);
            END IF;
            -- Distinct whole blocks within one file are one statement. Otherwise the loop writes all pieces.
            IF n = 1 AND in_names[2] = file AND file = ALL (in_names) AND folder = ALL (in_parents)
               AND cardinality(in_offsets) = cardinality(in_names) THEN
                BEGIN
                    INSERT INTO localized_file (home, file_id, block_no, data)
                        SELECT in_home, f.file_id, p.start / f.block_size, p.data FROM unnest(in_offsets, in_data) p (start, data)
                        WHERE octet_length(p.data) = f.block_size AND p.start % f.block_size = 0
                          AND p.start + f.block_size <= f.size
                        ON CONFLICT (home, file_id, block_no) DO UPDATE SET data = EXCLUDED.data;
                    GET DIAGNOSTICS stored = ROW_COUNT;
                    EXIT WHEN stored = cardinality(in_names);
                EXCEPTION WHEN cardinality_violation THEN
                    NULL;
                END;
            END IF;
        END IF;
        -- A whole block within the file changes nothing else.
        IF octet_length(in_data[n]) = f.block_size AND in_offsets[n] % f.block_size = 0
           AND in_offsets[n] + f.block_size <= f.size THEN
            INSERT INTO localized_file (home, file_id, block_no, data)
                VALUES (in_home, f.file_id, in_offsets[n] / f.block_size, in_data[n])
                ON CONFLICT (home, file_id, block_no) DO UPDATE SET data = EXCLUDED.data;
        ELSIF dbfs_write(in_home, in_user, folder, file, in_offsets[n], in_data[n]) IS NULL THEN
            RAISE EXCEPTION '% in % is a parallel file', file, folder
                USING ERRCODE = '42809', HINT = 'parallel files are written one by one';
        END IF;
    END LOOP;
END
$$;

-- The rows of dbfs_read for each of several places, all as of one moment; place counts from 1.
CREATE OR REPLACE FUNCTION dbfs_read_many(in_home int8, in_user text, in_parents text[], in_names text[],
                                          in_offsets int8[], in_length int8)
RETURNS TABLE (kind int4, file_size int8, block_size int4, version int8, block_no int8, data bytea, place int4)
LANGUAGE plpgsql STABLE AS $$
DECLARE
    folder text;
    file   text;
    id     int8;
    first  int8;
    last   int8;
BEGIN
    block_no := -1;
    FOR n IN 1 .. cardinality(in_names) LOOP
        IF (in_names[n] = file AND in_parents[n] = folder) IS NOT TRUE THEN
            folder := in_parents[n];
            file := in_names[n];
            SELECT d.kind, d.size, d.block_size, d.version, d.file_id INTO kind, file_size, block_size, version, id
                FROM directory d WHERE d.home = in_home AND d.user_name = in_user AND d.parent = folder AND d.name = file;
            IF NOT FOUND OR kind = 0 THEN
                -- It raises the error.
                PERFORM 1 FROM dbfs_read(in_home, in_user, folder, file, 0, 0);
            END IF;
        END IF;
        place := n;
        RETURN NEXT;
        CONTINUE WHEN kind <> 1;
        first := in_offsets[n] / block_size;
        last := (in_offsets[n] + in_length - 1) / block_size;
        -- A lookup by the whole key costs less than half of a scan.
        IF first = last THEN
            RETURN QUERY SELECT kind, file_size, block_size, version, l.block_no, l.data, n FROM localized_file l
                WHERE l.home = in_home AND l.file_id = id AND l.block_no = first;
        ELSE
            RETURN QUERY SELECT kind, file_size, block_size, version, l.block_no, l.data, n FROM localized_file l
                WHERE l.home = in_home AND l.file_id = id AND l.block_no BETWEEN first AND last
                ORDER BY l.block_no;
        END IF;
    END LOOP;
END
$$;
