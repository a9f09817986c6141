-- A reader's share omits private entries, all that is below a private directory, and detached rows.

-- False if a directory is detached, or if it or one above it is private. The root's mode does not
-- count, because its owner has shared it. Nor does a directory that no longer exists.
CREATE OR REPLACE FUNCTION fs.is_open_directory(in_home int8, in_user text, in_path text) RETURNS bool
LANGUAGE plpgsql STABLE SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    folder text := '/';
    entry  text;
BEGIN
    IF starts_with(in_path, '~') THEN
        RETURN false;
    END IF;
    FOREACH entry IN ARRAY string_to_array(substring(in_path, 2), '/') LOOP
        PERFORM 1 FROM directory WHERE home = in_home AND user_name = in_user AND parent = folder AND name = entry
                                   AND kind = 0 AND fs.is_private(0, mode);
        IF FOUND THEN
            RETURN false;
        END IF;
        folder := fs.child_path(folder, entry);
    END LOOP;
    RETURN true;
END
$$;

-- True if a reader sees an inode under its name in in_parent, or under any name if it has none there.
--
-- For a row of the past, the kernel asks at both times. A file that is private now thereby closes its
-- past, and one that is gone does not. Any role may call this, so it takes no name that one could guess.
CREATE OR REPLACE FUNCTION fs.is_shown(in_home int8, in_inode int8, in_parent text) RETURNS bool
LANGUAGE plpgsql STABLE SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    tree    text;
    e       record;
    is_open bool;
    shown   bool;
BEGIN
    SELECT user_name INTO tree FROM fs.access WHERE home = in_home;
    FOR e IN SELECT parent, kind, mode FROM directory WHERE home = in_home AND user_name = tree AND file_id = in_inode LOOP
        IF fs.is_private(e.kind, e.mode) THEN
            RETURN false;
        END IF;
        CONTINUE WHEN shown AND e.parent IS DISTINCT FROM in_parent;
        is_open := fs.is_open_directory(in_home, tree, e.parent);
        IF e.parent = in_parent THEN
            RETURN is_open;
        END IF;
        shown := is_open;
    END LOOP;
    RETURN coalesce(shown, true);
END
$$;

-- A move into a private directory hides an entry as a private mode does. So it is remembered in the same way.
CREATE OR REPLACE FUNCTION fs.note_move() RETURNS trigger
LANGUAGE plpgsql SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    is_open bool := fs.is_open_directory(NEW.home, NEW.user_name, NEW.parent);
BEGIN
    IF is_open = fs.is_open_directory(NEW.home, NEW.user_name, OLD.parent) THEN
        RETURN NULL;
    END IF;
    DELETE FROM fs.made_private
        WHERE home = NEW.home AND user_name = NEW.user_name AND file_id = NEW.file_id AND cause = 'move';
    IF NOT is_open AND NOT fs.is_private(NEW.kind, NEW.mode) THEN
        INSERT INTO fs.made_private (home, user_name, file_id, cause, parent, name, kind, mode)
            VALUES (NEW.home, NEW.user_name, NEW.file_id, 'move', OLD.parent, OLD.name, NEW.kind,
                    coalesce(NEW.mode, CASE WHEN NEW.kind = 0 THEN 16877 ELSE 33188 END) & 65472);
    END IF;
    RETURN NULL;
END
$$;

-- The rows below a renamed directory get only a new parent, so they do not fire this.
CREATE OR REPLACE TRIGGER note_move AFTER UPDATE OF name ON directory FOR EACH ROW
    WHEN (NEW.parent <> OLD.parent AND NEW.user_name = OLD.user_name
          AND NOT starts_with(NEW.parent, '~') AND NOT starts_with(OLD.parent, '~'))
    EXECUTE FUNCTION fs.note_move();

-- The policy of parallel_file reads fs.parallel_home.
DO $$
DECLARE
    t record;
BEGIN
    FOR t IN SELECT * FROM (VALUES ('directory', 'user_name', 'file_id', 'parent'),
                                   ('fs.xattr', 'user_name', 'inode', 'NULL'),
                                   ('localized_file', 'NULL', 'file_id', 'NULL'),
                                   ('fs.parallel_home', 'NULL', 'file_id', 'NULL')) AS v (name, tree, inode, parent)
    LOOP
        EXECUTE format('DROP POLICY IF EXISTS reads ON %s', t.name);
        EXECUTE format('CREATE POLICY reads ON %1$s FOR SELECT USING (fs.may(home, %2$s, ''write'')
                            OR (fs.may(home, %2$s, ''read'') AND fs.is_shown(home, %3$s, %4$s)))',
                       t.name, t.tree, t.inode, t.parent);
    END LOOP;
END $$;

-- A proof also says whether the caller is only a reader.
CREATE OR REPLACE FUNCTION fs.sign_proof(in_home int8, in_user text, in_right text, in_key text) RETURNS bytea
LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT sha256(convert_to(concat_ws(':', extract(epoch FROM now()), in_right, in_home, in_user, in_key), 'UTF8'))
$$;
