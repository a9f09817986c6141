
-- The policy of fs.made_private. A migration of the service runs this too, as it does block_claims.sql.
DO $$
BEGIN
    IF to_regclass('fs.access') IS NULL THEN
        RETURN;
    END IF;
    ALTER TABLE fs.made_private ENABLE ROW LEVEL SECURITY;
    DROP POLICY IF EXISTS writes ON fs.made_private;
    CREATE POLICY writes ON fs.made_private USING (fs.may(home, user_name, 'write'));
    GRANT SELECT, INSERT, UPDATE, DELETE ON fs.made_private TO PUBLIC;
END $$;
