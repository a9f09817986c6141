-- The messages that follow `data` in a packed batch, with the next ids. Only msg_send_packed begins
-- such a row, so every other message has a row of its own and NULL here.

ALTER TABLE message ADD COLUMN IF NOT EXISTS more bytea[];
