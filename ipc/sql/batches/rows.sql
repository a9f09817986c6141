-- Undoes layout.sql: `message` is a table with one row per message again. The procedures of ../send.sql
-- and ../receive.sql follow in this transaction.

DO $$
BEGIN
    IF (SELECT relkind FROM pg_class WHERE oid = to_regclass('message')::oid) = 'v' THEN
        DROP VIEW message;
        LOCK TABLE message_batch;
        INSERT INTO message_batch (receiver_id, message_id, sender_id, sent_at, data)
            SELECT b.receiver_id, b.message_id + u.n, b.sender_id, b.sent_at, u.data
            FROM message_batch b, unnest(b.more) WITH ORDINALITY u (data, n);
        -- A dropped column would keep its values on disk.
        UPDATE message_batch SET more = NULL WHERE more IS NOT NULL;
        ALTER TABLE message_batch DROP COLUMN more;
        ALTER TABLE message_batch RENAME TO message;
    END IF;
END
$$;

DROP FUNCTION IF EXISTS msg_write_view();
DROP FUNCTION IF EXISTS msg_unpack(int8, int8);
DROP FUNCTION IF EXISTS msg_store(int8, int8, int8, timestamptz, bytea[], int4);
