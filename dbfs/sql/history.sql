-- Checks for a writer that takes several transactions. Between two of them, a rollback can take its
-- earlier writes away, and a restore or an undo can replace its file.

-- As fs.remove_name. A file that loses its last name is retired, so that its writers fail.
CREATE OR REPLACE FUNCTION fs.retire_name(in_home int8, in_user text, in_parent text, in_name text, in_epoch int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    detached text;
BEGIN
    SELECT fs.detached_name(in_epoch, file_id) INTO detached FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name;
    PERFORM fs.remove_name(in_home, in_user, in_parent, in_name, in_epoch);
    UPDATE directory SET name = name || 'r' WHERE home = in_home AND user_name = in_user AND parent = '~' AND name = detached;
END
$$;

-- Locks a file, and returns its version and size. Fails if the file is retired, or if it has gone back
-- since the caller saw it with in_version and in_size.
CREATE OR REPLACE FUNCTION fs.check_history(in_home int8, in_user text, in_inode int8, in_version int8, in_size int8,
                                            OUT old_version int8, OUT old_size int8) LANGUAGE plpgsql AS $$
DECLARE
    folder text;
BEGIN
    SELECT version, size, parent INTO old_version, old_size, folder FROM directory
        WHERE home = in_home AND file_id = in_inode AND user_name = in_user LIMIT 1 FOR UPDATE;
    IF starts_with(folder, '~') THEN
        PERFORM 1 FROM directory
            WHERE home = in_home AND file_id = in_inode AND user_name = in_user AND NOT fs.is_retired(parent, name);
    END IF;
    IF NOT FOUND OR old_version < in_version OR (old_version = in_version AND old_size <> in_size) THEN
        RAISE EXCEPTION 'inode % was removed, replaced or rolled back while it was open', in_inode
            USING ERRCODE = 'FS116', HINT = 'open the file again';
    END IF;
END
$$;

-- Counts a transaction of a copy in the version of the detached inode in_counter. Fails unless that has
-- counted all in_done earlier ones. Returns in_user, so that it can be an argument of the copy's call.
CREATE OR REPLACE FUNCTION fs.count_step(in_home int8, in_user text, in_mount int8, in_counter int8, in_done int8)
RETURNS text LANGUAGE plpgsql AS $$
BEGIN
    UPDATE directory SET version = version + 1
        WHERE home = in_home AND file_id = in_counter AND user_name = in_user AND version = in_done;
    IF NOT FOUND THEN
        PERFORM fs.check_mount(in_home, in_user, in_mount);
        RAISE EXCEPTION 'a rollback has removed a part of the unfinished copy'
            USING ERRCODE = 'FS116', HINT = 'run the command again';
    END IF;
    RETURN in_user;
END
$$;
