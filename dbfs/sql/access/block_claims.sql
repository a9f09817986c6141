
-- The policies of direct writes. A migration of the service runs this too, because other roles must
-- be able to use the tables as soon as its procedures do.
DO $$
BEGIN
    IF to_regclass('fs.access') IS NULL THEN
        RETURN;
    END IF;
    ALTER TABLE fs.block_claim ENABLE ROW LEVEL SECURITY;
    DROP POLICY IF EXISTS writes ON fs.block_claim;
    -- An administrator's sweep deletes the blocks that a claim names.
    CREATE POLICY writes ON fs.block_claim USING (fs.may(home, user_name, 'write'))
        WITH CHECK (fs.may(home, user_name, 'write') AND fs.may_parallel(inode, 'write'));
    ALTER TABLE fs.block_permit ENABLE ROW LEVEL SECURITY;
    DROP POLICY IF EXISTS writes ON fs.block_permit;
    CREATE POLICY writes ON fs.block_permit USING (fs.may_parallel(inode, 'write'));
    GRANT SELECT, INSERT, UPDATE, DELETE ON fs.block_claim, fs.block_permit TO PUBLIC;
END $$;
