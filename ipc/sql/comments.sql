-- The comments on the paper's mailboxes. The manual's tables of columns show this text.

COMMENT ON TABLE mailbox IS
    'One row per receiver of the DBOS paper''s messages, which `dbos msg` sends. Queues are in `os.queues`. The primary key is `receiver_id`.';
COMMENT ON COLUMN mailbox.receiver_id IS 'The receiver, which is the partition key.';
COMMENT ON COLUMN mailbox.last_id IS 'The newest message id.';
COMMENT ON COLUMN mailbox.message_limit IS 'The most messages that may wait, 100,000 by default.';

COMMENT ON TABLE message IS
    'One row per waiting message of the DBOS paper''s mailboxes, or per packed batch. Queues are in `os.queues`. The primary key is (`receiver_id`, `message_id`).';
COMMENT ON COLUMN message.receiver_id IS 'The receiver, which is the partition key.';
COMMENT ON COLUMN message.message_id IS 'Its id. A receiver gets its messages in this order.';
COMMENT ON COLUMN message.sender_id IS 'The sender.';
COMMENT ON COLUMN message.sent_at IS 'When it was sent.';
COMMENT ON COLUMN message.data IS 'The message.';
COMMENT ON COLUMN message.more IS 'The further messages of a packed batch, or NULL.';

-- Procedures.
COMMENT ON FUNCTION msg_send(int8, int8, bytea) IS
    'Sends one message to a mailbox, and returns its id. The first one creates the mailbox.';
COMMENT ON FUNCTION msg_send_batch(int8, int8, bytea[]) IS
    'Sends several messages to one mailbox, and returns the last id.';
COMMENT ON FUNCTION msg_send_packed(int8, int8, bytea[]) IS
    'As `msg_send_batch`, but stores the batch as one row.';
COMMENT ON FUNCTION msg_broadcast(int8[], int8, bytea) IS
    'Sends one message to all listed mailboxes or to none.';
COMMENT ON FUNCTION msg_receive(int8, int4, float8) IS
    'Returns a mailbox''s oldest messages and deletes them. It may wait for one.';
COMMENT ON FUNCTION msg_receive_ack(int8, int8, int4, float8) IS
    'Deletes a mailbox''s messages up to an id, and returns the next ones without deleting them.';
COMMENT ON FUNCTION msg_take(int8, int4) IS
    'Deletes and returns a mailbox''s next rows. It does not wait, and splits no packed batch.';
COMMENT ON FUNCTION msg_unread(int8) IS 'Counts a mailbox''s waiting messages.';
COMMENT ON FUNCTION msg_check_room(int8, int4, int8, int8) IS
    'A helper of the send procedures. It fails with 53400 if the mailbox is full.';
COMMENT ON FUNCTION msg_store(int8, int8, int8, timestamptz, bytea[], int4) IS
    'A helper that puts the rest of a packed batch back.';
