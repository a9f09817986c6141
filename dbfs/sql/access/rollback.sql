-- The kernel calls this in a rollback, over the rows of the earlier time. The other procedures are
-- those of that time too, so it calls none.

-- A tree keeps today's owner, and the shares that it had then and has now. A deleted user's tree
-- comes back to its owner alone.
CREATE OR REPLACE FUNCTION fs.access_on_rollback(in_earlier jsonb, in_later jsonb)
RETURNS TABLE (kind text, name text, change text) LANGUAGE plpgsql AS $$
DECLARE
    t            record;
    kept_owner   text;
    kept_writers text[];
    kept_readers text[];
BEGIN
    FOR t IN SELECT e.home, e.user_name, e.owner, e.writers, e.readers, l.home IS NOT NULL AS remains,
                    l.owner AS later_owner, l.owner || l.writers AS later_writers,
                    l.owner || l.writers || l.readers AS later_readers
             FROM jsonb_to_recordset(in_earlier)
                 AS e (home int8, user_name text, owner text, writers text[], readers text[])
             LEFT JOIN jsonb_to_recordset(in_later)
                 AS l (home int8, user_name text, owner text, writers text[], readers text[])
                 ON l.home = e.home AND l.user_name = e.user_name
             ORDER BY e.user_name
    LOOP
        kept_owner := CASE WHEN t.remains THEN t.later_owner ELSE t.owner END;
        kept_writers := ARRAY(
            SELECT k FROM unnest(t.later_writers) k WHERE k IS DISTINCT FROM kept_owner
            AND (k = t.owner OR k = ANY (t.writers) OR '0:public' = ANY (t.writers)));
        kept_readers := ARRAY(
            SELECT k FROM unnest(t.later_readers) k WHERE k IS DISTINCT FROM kept_owner AND k <> ALL (kept_writers)
            AND (k = t.owner OR ARRAY[k, '0:public'] && (t.writers || t.readers)));
        UPDATE fs.access a SET owner = kept_owner, writers = kept_writers, readers = kept_readers
        WHERE a.home = t.home;
        RETURN QUERY
        SELECT 'files', t.user_name, format('%s does not get %s back', substring(s.k, strpos(s.k, ':') + 1), s.what)
        FROM (SELECT t.owner AS k, 'own' AS what WHERE t.owner IS NOT NULL
              UNION ALL SELECT k, 'write' FROM unnest(t.writers) k WHERE k <> ALL (kept_writers)
              UNION ALL SELECT k, 'read' FROM unnest(t.readers) k WHERE k <> ALL (kept_readers)) s
        WHERE s.k IS DISTINCT FROM kept_owner;
    END LOOP;
END
$$;

-- An entry that is private now stays so. It is found by its inode, in case it was renamed, and by its
-- path, in case it was replaced. The conditions on modes are those of fs.is_private.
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
