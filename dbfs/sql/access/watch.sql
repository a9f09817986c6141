-- The change feed hides a table with row-level security from all roles that the policies bind.

-- The directories that were private at any time since a position of a partition's feed, unless no
-- event has changed them since.
CREATE OR REPLACE FUNCTION fs.formerly_private(in_partition int4, in_after int8, in_home int8, in_user text)
RETURNS text[] LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    paths text[] := '{}';
    more  text[];
    next  int8 := in_after;
BEGIN
    WHILE next IS NOT NULL LOOP
        SELECT CASE WHEN count(*) >= 1000 THEN max(e.position) END,
               array_agg(DISTINCT fs.child_path(e.key->>'parent', e.key->>'name')) FILTER (
                   WHERE CASE WHEN e.table_name = 'public.directory' AND e.database_name = current_database()
                                   AND e.key->>'home' = in_home::text AND e.key->>'user_name' = in_user
                                   AND e.old_row->>'kind' = '0'
                              THEN fs.is_private(0, (e.old_row->>'mode')::int4) END)
            INTO next, more FROM dbos_provenance_feed(in_partition, next, 1000) e;
        paths := paths || more;
    END LOOP;
    RETURN paths;
END
$$;

-- True if a reader could see the entry of an event at its time, and has not lost that right since.
-- in_private comes from fs.formerly_private.
CREATE OR REPLACE FUNCTION fs.is_event_shown(in_home int8, in_user text, in_old jsonb, in_new jsonb, in_private text[])
RETURNS bool LANGUAGE plpgsql STABLE SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    entry  jsonb := coalesce(in_new, in_old);
    folder text := entry->>'parent';
    inode  int8 := entry->>'file_id';
BEGIN
    IF entry IS NULL OR fs.is_private((entry->>'kind')::int4, (in_old->>'mode')::int4)
       OR fs.is_private((entry->>'kind')::int4, (in_new->>'mode')::int4)
       OR EXISTS (SELECT 1 FROM unnest(in_private) p WHERE starts_with(folder || '/', p || '/')) THEN
        RETURN false;
    END IF;
    -- A deleted file is detached for a while, which must not hide its deletion.
    PERFORM 1 FROM directory WHERE home = in_home AND user_name = in_user AND file_id = inode AND NOT starts_with(parent, '~');
    RETURN (NOT FOUND OR fs.is_shown(in_home, inode, folder)) AND fs.is_open_directory(in_home, in_user, folder);
END
$$;

-- Reads 1,000 events of a partition's feed, and returns any loss, and the events of one tree's entries
-- since the caller's right began.
-- in_proof comes from fs.read_proofs. Only the kernel has the feed.
CREATE OR REPLACE FUNCTION fs.tree_events(in_partition int4, in_after int8, in_home int8,
                                          in_user text, in_proof bytea)
RETURNS TABLE ("position" int8, kind text, at timestamptz, transaction_id int8, database_name text,
               table_name text, key jsonb, old_row jsonb, new_row jsonb)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    since   text := encode(substring(in_proof, 33), 'escape');
    held    text;
    private text[];
BEGIN
    SELECT r INTO held FROM fs.proof_key k, unnest(ARRAY['read', 'write']) r
        WHERE k.id = 0 AND fs.sign_proof(in_home, in_user, r || ':' || since, k.key) = substring(in_proof, 1, 32);
    IF NOT FOUND THEN
        RAISE EXCEPTION 'permission denied: the role may not read the tree of user %', in_user
            USING ERRCODE = '42501';
    ELSIF held = 'read' THEN
        private := fs.formerly_private(in_partition, in_after, in_home, in_user);
    END IF;
    RETURN QUERY
        SELECT e.position, e.kind, e.at, e.transaction_id, e.database_name, e.table_name, e.key,
               e.old_row, e.new_row
        FROM dbos_provenance_feed(in_partition, in_after, 1000) e
        WHERE e.kind = 'expired'
           OR CASE WHEN e.kind IN ('insert', 'update', 'delete')
                        AND e.table_name = 'public.directory' AND e.database_name = current_database()
                        AND e.key->>'home' = in_home::text AND e.key->>'user_name' = in_user
                        AND extract(epoch FROM e.at) > since::numeric
                   THEN held = 'write' OR fs.is_event_shown(in_home, in_user, e.old_row, e.new_row, private) END;
END
$$;
