-- The change feed hides a table with row-level security from all roles that the policies bind.

-- Reads 1,000 events of a partition's feed, and returns those of one tree's entries and any loss.
-- in_proof comes from fs.read_proofs. Only the kernel has the feed.
CREATE OR REPLACE FUNCTION fs.tree_events(in_partition int4, in_after int8, in_home int8,
                                          in_user text, in_proof bytea)
RETURNS TABLE ("position" int8, kind text, at timestamptz, transaction_id int8, database_name text,
               table_name text, key jsonb, old_row jsonb, new_row jsonb)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    PERFORM 1 FROM fs.read_proofs p
        WHERE p.home = in_home AND p.user_name = in_user AND p.proof = in_proof;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'permission denied: the role may not read the tree of user %', in_user
            USING ERRCODE = '42501';
    END IF;
    RETURN QUERY
        SELECT e.position, e.kind, e.at, e.transaction_id, e.database_name, e.table_name, e.key,
               e.old_row, e.new_row
        FROM dbos_provenance_feed(in_partition, in_after, 1000) e
        WHERE e.kind = 'expired'
           OR (e.kind IN ('insert', 'update', 'delete')
               AND e.table_name = 'public.directory' AND e.database_name = current_database()
               AND e.key->>'home' = in_home::text AND e.key->>'user_name' = in_user);
END
$$;
