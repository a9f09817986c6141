-- The processes that have held or awaited a file lock through a mount for a second. See fs.note_lockers.
ALTER TABLE fs.mount ADD COLUMN IF NOT EXISTS lockers jsonb;
