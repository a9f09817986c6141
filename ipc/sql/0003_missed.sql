-- Counts the messages that a topic has removed before a subscription read them.
--
-- The counter is in the cursor, because a publisher locks the cursors anyway. It must not wait for
-- the subscription's shard.

ALTER TABLE mq.topic_cursor ADD COLUMN IF NOT EXISTS missed int8 NOT NULL DEFAULT 0;
