-- Keeps private entries private when they go back to an earlier state.

-- An entry that is private now stays so. It is found by its inode, in case it was renamed, and by its
-- path, in case it was replaced. The kernel calls this in a rollback, over the rows of the earlier time.
-- fs.is_private may not exist at that time, so this repeats its conditions.
CREATE OR REPLACE FUNCTION directory_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    l        record;
    e        record;
    replaced int8;
    inode    int8;
BEGIN
    FOR l IN SELECT r.* FROM jsonb_to_recordset(in_later)
                 AS r (home int8, user_name text, parent text, name text, kind int4, file_id int8, mode int4)
             WHERE CASE WHEN r.kind = 0 THEN r.mode & 40 <> 40 AND r.mode & 5 <> 5 ELSE r.mode & 36 = 0 END
    LOOP
        SELECT d.file_id INTO replaced FROM directory d
        WHERE d.home = l.home AND d.user_name = l.user_name AND d.parent = l.parent AND d.name = l.name;
        FOREACH inode IN ARRAY array_remove(ARRAY[l.file_id, nullif(replaced, l.file_id)], NULL) LOOP
            FOR e IN SELECT d.parent, d.name, d.kind,
                            coalesce(d.mode, CASE WHEN d.kind = 0 THEN 16877 ELSE 33188 END) AS mode
                     FROM directory d WHERE d.home = l.home AND d.user_name = l.user_name AND d.file_id = inode
            LOOP
                CONTINUE WHEN e.mode & 61440 <> l.mode & 61440
                    OR (CASE WHEN e.kind = 0 THEN e.mode & 40 <> 40 AND e.mode & 5 <> 5 ELSE e.mode & 36 = 0 END);
                -- The group and the others keep the permissions that they have at both times.
                UPDATE directory d SET mode = e.mode & (l.mode | 65472), revision = coalesce(d.revision, 0) + 1
                WHERE d.home = l.home AND d.user_name = l.user_name AND d.parent = e.parent AND d.name = e.name;
                RETURN QUERY SELECT 'files', l.user_name, format('%s/%s stays private', rtrim(e.parent, '/'), e.name);
            END LOOP;
        END LOOP;
    END LOOP;
END
$$;

-- So does an entry that was made private since, even if it has been deleted.
CREATE OR REPLACE FUNCTION fs.made_private_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
BEGIN
    -- A later rollback or restore may go further back.
    INSERT INTO fs.made_private SELECT * FROM jsonb_to_recordset(in_later)
        AS r (home int8, user_name text, file_id int8, cause text, parent text, name text, kind int4, mode int4)
        ON CONFLICT DO NOTHING;
    RETURN QUERY SELECT * FROM directory_on_rollback(in_earlier, in_later);
END
$$;

-- For a restore: the private modes that an inode or a path has now, or was given before. The latter
-- come with their key in fs.made_private.
CREATE OR REPLACE FUNCTION fs.private_modes(in_home int8, in_user text, in_inode int8, in_parent text, in_name text)
RETURNS TABLE (private_mode int4, noted_inode int8, noted_cause text) LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN QUERY SELECT mode, NULL::int8, NULL::text FROM directory
        WHERE home = in_home AND user_name = in_user AND file_id = in_inode AND fs.is_private(kind, mode);
    RETURN QUERY SELECT mode, NULL::int8, NULL::text FROM directory
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND fs.is_private(kind, mode);
    RETURN QUERY SELECT mode, file_id, cause FROM fs.made_private
        WHERE home = in_home AND user_name = in_user AND file_id = in_inode;
    RETURN QUERY SELECT mode, file_id, cause FROM fs.made_private
        WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND file_id <> in_inode;
END
$$;
