-- Direct writes: the blocks of a parallel file go straight to their partitions.
--
-- 1. The writer takes a claim on the file, with a permit in each partition (fs.claim_blocks).
-- 2. For each write, it sends each partition its blocks (fs.put_blocks), and then tells the home
--    (fs.record_extension or fs.record_overwrite). These are single-partition transactions.
-- 3. It ends the claim (fs.end_claim).
--
-- A claim either extends the file or overwrites it. Blocks beyond the end are invisible until they are
-- recorded, so an extension is atomic. They must lie within 65,536 blocks of the end. An overwrite is
-- atomic for each block.
--
-- A rollback can remove blocks that are not recorded yet, and leave their claim. So before a writer
-- records an extension, it marks the claim (fs.mark_claim) and then looks for its blocks. A later
-- rollback that removes them also removes the mark (fs.record_marked_extension). Each record leaves a
-- new mark, which serves the next write if that one's blocks were stored before the record was sent.
--
-- Any other change of the file's content or size ends its claims first (fs.end_claims). That deletes
-- the unrecorded blocks, so no hole shows them. It also deletes the permits, so a late block is
-- refused. The writer then repeats its write as one transaction. Ending a claim is therefore always
-- safe, and no clock decides about data.

-- Ends a claim if it exists. Only then does the call leave the home's partition.
CREATE OR REPLACE FUNCTION fs.end_claim(in_home int8, in_user text, in_inode int8, in_claim int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c    record;
    p    record;
    last int8 := -1;
    low  int8;
BEGIN
    PERFORM 1 FROM fs.block_claim
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim
          AND first_unrecorded IS NULL;
    IF FOUND THEN
        -- Its last overwrite may be unrecorded, and caches go by the version.
        UPDATE directory SET version = version + 1, revision = coalesce(revision, 0) + 1
            WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    END IF;
    DELETE FROM fs.block_claim
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim
        RETURNING permits, first_unrecorded INTO c;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    FOR p IN DELETE FROM fs.block_permit
             WHERE permit_key IN (SELECT generate_series(0, c.permits - 1)::int8) AND claim_id = in_claim
               AND inode = in_inode
             RETURNING last_block
    LOOP
        last := greatest(last, p.last_block);
    END LOOP;
    low := c.first_unrecorded;
    last := least(last, low + 65535);
    -- In steps of 48 blocks, as in fs.erase_blocks.
    WHILE low <= last LOOP
        DELETE FROM parallel_file
            WHERE block_key IN (SELECT dbfs_block_key(in_inode, n) FROM generate_series(low, least(low + 47, last)) n)
              AND file_id = in_inode;
        low := low + 48;
    END LOOP;
END
$$;

-- Ends all claims on a file. The caller has locked its row.
CREATE OR REPLACE FUNCTION fs.end_claims(in_home int8, in_user text, in_inode int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    FOR c IN SELECT claim_id FROM fs.block_claim WHERE home = in_home AND user_name = in_user AND inode = in_inode
    LOOP
        PERFORM fs.end_claim(in_home, in_user, in_inode, c.claim_id);
    END LOOP;
END
$$;

-- Ends one claim that has recorded nothing for in_idle, of any tree. Returns false if there is none.
CREATE OR REPLACE FUNCTION fs.end_idle_claim(in_idle interval DEFAULT '30 seconds')
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    c record;
BEGIN
    -- The claims that a branch sees belong to writers of the trunk.
    IF current_setting('dbos.branch', true) <> '' THEN
        RETURN false;
    END IF;
    SELECT * INTO c FROM fs.block_claim WHERE used_at <= now() - in_idle LIMIT 1 FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    PERFORM fs.end_claim(c.home, c.user_name, c.inode, c.claim_id);
    RETURN true;
END
$$;

-- Takes a claim with in_permits permits, and returns the file's size and block size. in_claim is a
-- fresh random number. If in_extends, the file must end at in_start unless that is NULL.
-- Returns no row, with no change, if the writer must use transactions instead.
CREATE OR REPLACE FUNCTION fs.claim_blocks(in_home int8, in_user text, in_inode int8, in_claim int8, in_permits int4,
                                           in_extends bool, in_start int8)
RETURNS TABLE (file_size int8, file_block_size int4) LANGUAGE plpgsql AS $$
DECLARE
    f    record;
    span int8;
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, NULL);
    span := (f.size + f.block_size - 1) / f.block_size;
    -- An overwrite would fill holes without counting their blocks.
    IF f.kind <> 2 OR f.size = 0 OR current_setting('dbos.branch', true) <> ''
       OR (CASE WHEN in_extends THEN in_start <> f.size ELSE f.blocks < span END) THEN
        RETURN;
    ELSIF in_extends THEN
        PERFORM fs.end_claims(in_home, in_user, in_inode);
    END IF;
    -- An earlier branch or snapshot cannot see the claim. If it changes the file, this is its conflict.
    UPDATE directory SET revision = coalesce(revision, 0) + 1, version = version + (NOT in_extends)::int4
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    INSERT INTO fs.block_claim (home, user_name, inode, claim_id, permits, first_unrecorded)
        VALUES (in_home, in_user, in_inode, in_claim, in_permits, CASE WHEN in_extends THEN span END);
    INSERT INTO fs.block_permit (permit_key, claim_id, inode)
        SELECT n, in_claim, in_inode FROM generate_series(0, in_permits - 1) n;
    file_size := f.size;
    file_block_size := f.block_size;
    RETURN NEXT;
END
$$;

-- Stores in_data[n] as the block in_blocks[n], whose key is in_keys[n]. The numbers ascend. in_permit is
-- the permit in the partition of these keys. Returns false, with no change, if the claim has ended.
CREATE OR REPLACE FUNCTION fs.put_blocks(in_permit int8, in_claim int8, in_inode int8, in_keys int8[], in_blocks int8[],
                                         in_data bytea[]) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    -- The holder of this lock is ending the claim. A wait would delay the blocks of other files.
    PERFORM 1 FROM fs.block_permit WHERE permit_key = in_permit AND claim_id = in_claim AND inode = in_inode
        FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    UPDATE fs.block_permit SET last_block = greatest(last_block, in_blocks[cardinality(in_blocks)]), uses = uses + 1
        WHERE permit_key = in_permit AND claim_id = in_claim;
    INSERT INTO parallel_file (block_key, file_id, block_no, data)
        SELECT b.block_key, in_inode, b.block_no, b.data FROM unnest(in_keys, in_blocks, in_data) b (block_key, block_no, data)
        ON CONFLICT (block_key, file_id, block_no) DO UPDATE SET data = EXCLUDED.data;
    RETURN true;
END
$$;

-- Extends a file from in_start to in_stop. in_head has the bytes up to the first block boundary, and
-- fs.put_blocks has stored the others. The remaining arguments are those of fs.write_buffered.
-- Returns false, with no change of content, if the claim has ended.
CREATE OR REPLACE FUNCTION fs.record_extension(in_home int8, in_user text, in_inode int8, in_mount int8, in_claim int8,
                                               in_start int8, in_stop int8, in_head bytea, in_written timestamptz,
                                               in_drops_capability bool, in_drops_set_id bool)
RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    f        record;
    first    int8;
    next     int8;
    added    int8 := 0;
    edge     int8;
    modified timestamptz;
BEGIN
    SELECT * INTO f FROM fs.lock_content(in_home, in_user, in_inode, in_mount);
    first := (in_start + f.block_size - 1) / f.block_size;
    next := (in_stop + f.block_size - 1) / f.block_size;
    UPDATE fs.block_claim SET first_unrecorded = next, used_at = greatest(now(), used_at + interval '1 microsecond')
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim
          AND first_unrecorded = first AND f.size = in_start;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    IF octet_length(in_head) > 0 THEN
        edge := dbfs_block_key(in_inode, in_start / f.block_size);
        -- Because of the subquery, only a call that gets here leaves the home's partition.
        added := fs.store_in_parallel_block((SELECT edge), in_inode, f.block_size, in_start, in_head);
    END IF;
    modified := fs.prepare_write(in_home, in_user, in_inode, in_written, in_drops_capability, in_drops_set_id);
    PERFORM fs.record_content(in_home, in_user, in_inode, 2, in_stop, f.block_size, f.blocks + added + next - first,
                              modified);
    RETURN true;
END
$$;

-- Gives a claim a new mark, and returns it. NULL if the claim has ended.
CREATE OR REPLACE FUNCTION fs.mark_claim(in_home int8, in_user text, in_inode int8, in_claim int8)
RETURNS timestamptz LANGUAGE plpgsql AS $$
DECLARE
    mark timestamptz;
BEGIN
    UPDATE fs.block_claim SET used_at = greatest(now(), used_at + interval '1 microsecond')
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim
        RETURNING used_at INTO mark;
    RETURN mark;
END
$$;

-- A function, so that lineage does not take this check for a read of the file.
CREATE OR REPLACE FUNCTION fs.has_block(in_key int8, in_inode int8, in_block int8)
RETURNS bool LANGUAGE plpgsql STABLE AS $$
BEGIN
    PERFORM 1 FROM parallel_file WHERE block_key = in_key AND file_id = in_inode AND block_no = in_block;
    RETURN FOUND;
END
$$;

-- As fs.record_extension, if the claim has the mark in_mark. Returns its next mark, or NULL in place of false.
CREATE OR REPLACE FUNCTION fs.record_marked_extension(in_home int8, in_user text, in_inode int8, in_mount int8,
                                                      in_claim int8, in_start int8, in_stop int8, in_head bytea,
                                                      in_written timestamptz, in_drops_capability bool,
                                                      in_drops_set_id bool, in_mark timestamptz)
RETURNS timestamptz LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM fs.block_claim
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim AND used_at = in_mark;
    IF NOT FOUND THEN
        RETURN NULL;
    ELSIF NOT fs.record_extension(in_home, in_user, in_inode, in_mount, in_claim, in_start, in_stop, in_head, in_written,
                                  in_drops_capability, in_drops_set_id) THEN
        RETURN NULL;
    END IF;
    RETURN greatest(now(), in_mark + interval '1 microsecond');
END
$$;

-- Gives a file a new version after fs.put_blocks has overwritten blocks. Returns false if the claim has ended.
CREATE OR REPLACE FUNCTION fs.record_overwrite(in_home int8, in_user text, in_inode int8, in_claim int8)
RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    UPDATE directory SET version = version + 1, modified_at = now(), modified_ns = NULL, changed_at = now(),
                         revision = revision + 1
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user;
    UPDATE fs.block_claim SET used_at = now()
        WHERE home = in_home AND user_name = in_user AND inode = in_inode AND claim_id = in_claim;
    RETURN FOUND;
END
$$;
