-- The tables of direct writes, which direct.sql describes.

CREATE TABLE IF NOT EXISTS fs.block_claim (
    home             int8        NOT NULL,
    user_name        text        NOT NULL,
    inode            int8        NOT NULL,
    claim_id         int8        NOT NULL,
    -- Its rows in fs.block_permit have the keys 0 to permits - 1.
    permits          int4        NOT NULL CHECK (permits BETWEEN 1 AND 1024),
    -- The first block beyond the end of the file. NULL if the claim overwrites.
    first_unrecorded int8 CHECK (first_unrecorded BETWEEN 0 AND 4611686018427387904),
    used_at          timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (home, user_name, inode, claim_id)
);

CREATE TABLE IF NOT EXISTS fs.block_permit (
    permit_key int8 NOT NULL,
    claim_id   int8 NOT NULL,
    inode      int8 NOT NULL,
    last_block int8 NOT NULL DEFAULT -1,  -- the highest that was stored
    -- Each use changes the row, so a transaction or a branch that has missed one conflicts.
    uses       int8 NOT NULL DEFAULT 0,
    PRIMARY KEY (permit_key, claim_id)
);

DROP FUNCTION IF EXISTS fs.store_in_parallel_block(int8, int4, int8, bytea);
