-- The locks that programs have taken on files. Only a branch has rows here, and they outlast the locks.
CREATE TABLE IF NOT EXISTS dbos_branch.locked_file (
    home         int8 NOT NULL,
    user_name    text NOT NULL,
    inode        int8 NOT NULL,
    is_flock     bool NOT NULL,
    first_byte   int8 NOT NULL,
    last_byte    int8 NOT NULL,
    is_exclusive bool NOT NULL,
    PRIMARY KEY (home, user_name, inode, is_flock, first_byte, last_byte, is_exclusive)
);
GRANT INSERT ON dbos_branch.locked_file TO PUBLIC;
CREATE OR REPLACE TRIGGER only_in_branch BEFORE INSERT ON dbos_branch.locked_file FOR EACH ROW
    WHEN (coalesce(current_setting('dbos.branch', true), '') = '')
    EXECUTE FUNCTION dbos_branch.refuse_on_trunk();

-- The merges of the last 90 days, without those by which jobs and consumers commit.
CREATE TABLE IF NOT EXISTS dbos_branch.merge (
    home           int4        NOT NULL DEFAULT 0,  -- keeps the rows in one partition
    began_at       timestamptz NOT NULL DEFAULT now(),
    name           text        NOT NULL,
    transaction_id int8        NOT NULL,  -- of its provenance events, or 0 without any
    objects        text[]      NOT NULL,  -- its changes of the schema
    PRIMARY KEY (home, began_at, name, transaction_id)
);
GRANT SELECT ON dbos_branch.merge TO PUBLIC;

-- These two functions gain columns. A user's view keeps the function that it was defined with.
DO $$
DECLARE
    name text;
BEGIN
    FOREACH name IN ARRAY ARRAY['files', 'tables'] LOOP
        BEGIN
            EXECUTE format('DROP FUNCTION IF EXISTS dbos_branch.%I(text)', name);
        EXCEPTION WHEN dependent_objects_still_exist THEN
            EXECUTE format('ALTER FUNCTION dbos_branch.%I(text) RENAME TO %I', name,
                           name || '_' || left(gen_random_uuid()::text, 8));
        END;
    END LOOP;
END
$$;
