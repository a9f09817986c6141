-- Adds cut_size to a table `directory` that was created without it.
DO $$
BEGIN
    ALTER TABLE directory ADD COLUMN cut_size int4;
    UPDATE directory SET cut_size = block_size WHERE size > 0;
    ALTER TABLE directory ADD CONSTRAINT file_has_content_use_dbfs_set_block_size
        CHECK (size = 0 OR block_size = cut_size);
EXCEPTION WHEN duplicate_column THEN
    NULL;
END $$;
