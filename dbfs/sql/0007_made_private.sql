-- Remembers which entries were made private, so that a rollback or a restore does not open them again.

-- True if only its owner may read a file, or list and enter a directory. NULL is the default mode.
CREATE OR REPLACE FUNCTION fs.is_private(in_kind int4, in_mode int4) RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT coalesce(CASE WHEN in_kind = 0 THEN in_mode & 40 <> 40 AND in_mode & 5 <> 5 ELSE in_mode & 36 = 0 END, false)
$$;

-- A row stays after its entry is deleted, because a snapshot or a backup may hold the open entry at any age.
CREATE TABLE IF NOT EXISTS fs.made_private (
    home      int8 NOT NULL,
    user_name text NOT NULL,
    file_id   int8 NOT NULL,
    cause     text NOT NULL,  -- 'mode', or 'move' into a private directory
    parent    text NOT NULL,  -- with name, where it was open
    name      text NOT NULL,
    kind      int4 NOT NULL,
    mode      int4 NOT NULL,  -- a private one
    PRIMARY KEY (home, user_name, file_id, cause)
);

CREATE INDEX IF NOT EXISTS made_private_by_path ON fs.made_private (home, user_name, parent, name);

CREATE OR REPLACE FUNCTION fs.note_mode() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM fs.made_private
        WHERE home = NEW.home AND user_name = NEW.user_name AND file_id = NEW.file_id AND cause = 'mode';
    IF fs.is_private(NEW.kind, NEW.mode) THEN
        INSERT INTO fs.made_private (home, user_name, file_id, cause, parent, name, kind, mode)
            VALUES (NEW.home, NEW.user_name, NEW.file_id, 'mode', NEW.parent, NEW.name, NEW.kind, NEW.mode);
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER note_mode AFTER UPDATE OF mode ON directory FOR EACH ROW
    WHEN (NEW.mode IS DISTINCT FROM OLD.mode AND NOT starts_with(NEW.parent, '~')
          AND fs.is_private(NEW.kind, NEW.mode) <> fs.is_private(OLD.kind, OLD.mode))
    EXECUTE FUNCTION fs.note_mode();
