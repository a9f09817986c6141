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
