-- Stores a batch of a mailbox as one row. The table `message` becomes `message_batch`, and a view with
-- one row per message takes its name. The rows need no change: a single message is a batch of one.
--
-- A view has no row triggers, policies or foreign keys, and no provenance. If anything of a user's
-- refers to the table, this file therefore fails with 2BP01, and the table stays. rows.sql is the way back.

DO $$
DECLARE
    id       oid := to_regclass('message')::oid;
    obstacle text;
BEGIN
    IF (SELECT relkind FROM pg_class WHERE oid = id) = 'v' THEN
        RETURN;
    END IF;
    LOCK TABLE message;
    SELECT CASE
        WHEN c.relrowsecurity THEN 'row-level security'
        WHEN EXISTS (SELECT 1 FROM unnest(c.relacl) a WHERE split_part(a::text, '=', 1) <> split_part(a::text, '/', -1))
            THEN 'privileges of other roles'
        WHEN EXISTS (SELECT 1 FROM pg_attribute WHERE attrelid = id AND attacl IS NOT NULL) THEN 'privileges on columns'
        WHEN (SELECT count(*) FROM pg_attribute WHERE attrelid = id AND attnum > 0 AND NOT attisdropped) <> 5
            THEN 'further columns'
        WHEN EXISTS (SELECT 1 FROM pg_trigger WHERE tgrelid = id) THEN 'triggers or foreign keys'
        WHEN EXISTS (SELECT 1 FROM pg_policy WHERE polrelid = id) THEN 'policies'
        WHEN EXISTS (SELECT 1 FROM pg_index WHERE indrelid = id AND NOT indisprimary) THEN 'further indexes'
        WHEN EXISTS (SELECT 1 FROM pg_constraint WHERE confrelid = id OR (conrelid = id AND contype NOT IN ('p', 'n')))
            THEN 'constraints'
        WHEN EXISTS (SELECT 1 FROM pg_depend WHERE refobjid IN (id, c.reltype) AND deptype = 'n')
             OR EXISTS (SELECT 1 FROM pg_publication_rel WHERE prrelid = id) THEN 'dependent objects'
        END INTO obstacle FROM pg_class c WHERE c.oid = id;
    IF obstacle IS NULL AND to_regclass('dbos.provenance_tables') IS NOT NULL THEN
        EXECUTE 'SELECT ''provenance capture'' FROM dbos.provenance_tables WHERE table_oid = $1' INTO obstacle USING id;
    END IF;
    IF obstacle IS NOT NULL THEN
        RAISE EXCEPTION 'the table message cannot become a view, because it has %', obstacle USING ERRCODE = '2BP01',
            HINT = 'remove them, or keep one row per message';
    ELSIF to_regclass('message_batch') IS NULL THEN
        ALTER TABLE message RENAME TO message_batch;
        -- The messages that follow `data`, with the next ids. NULL if there are none.
        ALTER TABLE message_batch ADD COLUMN more bytea[];
    ELSIF EXISTS (SELECT 1 FROM pg_attribute WHERE attrelid = to_regclass('message_batch')::oid AND attname = 'more') THEN
        -- The view was dropped, and the first migration has created a table in its place.
        EXECUTE 'INSERT INTO message_batch SELECT * FROM message';
        DROP TABLE message;
    ELSE
        RAISE EXCEPTION 'the table message cannot become a view, because the name message_batch is taken'
            USING ERRCODE = '2BP01', HINT = 'rename that table, or keep one row per message';
    END IF;
END
$$;

CREATE OR REPLACE VIEW message AS
SELECT b.receiver_id, b.message_id + u.n - 1 AS message_id, b.sender_id, b.sent_at, u.data
FROM message_batch b, unnest(array_prepend(b.data, b.more)) WITH ORDINALITY u (data, n);
