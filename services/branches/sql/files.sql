-- The merge of files. Entries and blocks are merged as rows. These functions combine what commutes,
-- and restore the invariants that span several rows.

-- Also changes the directory's row, so that the merge notices if the trunk has replaced it.
CREATE OR REPLACE FUNCTION dbos_branch.check_directory(
    in_home int8, in_user text, in_parent text, in_name text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_name = '' THEN
        RETURN;  -- the root
    END IF;
    UPDATE public.directory SET modified_at = now()
    WHERE home = in_home AND user_name = in_user AND parent = in_parent AND name = in_name AND kind = 0;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'no such directory: % in %', in_name, in_parent USING ERRCODE = '58P01';
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.set_quota(in_home int8, in_user text, in_limit_bytes int8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'cannot set a quota in a branch' USING ERRCODE = '0A000';
END
$$;

-- A directory's row without the columns that commute.
CREATE OR REPLACE FUNCTION dbos_branch.attributes(in_row jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE AS $$
    SELECT in_row - ARRAY['created_at', 'modified_at', 'modified_ns', 'accessed_at', 'accessed_ns',
                          'changed_at', 'links', 'revision', 'blocks', 'cut_size']
$$;

-- The columns to set in the branch's row, or NULL for a conflict. in_ours equals in_base if the
-- branch has only read the row.
CREATE OR REPLACE FUNCTION dbos_branch.resolve_directory(in_base jsonb, in_ours jsonb, in_theirs jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    is_read bool := in_ours IS NOT DISTINCT FROM in_base;
    result  jsonb := '{}';
    name    text;
BEGIN
    IF is_read AND starts_with(coalesce(in_base, in_theirs) ->> 'parent', '~') THEN
        RETURN result;  -- No path leads to a detached row.
    ELSIF in_base IS NULL OR in_theirs IS NULL OR in_base ->> 'kind' <> '0'
          OR in_theirs -> 'file_id' <> in_base -> 'file_id' OR in_ours -> 'file_id' <> in_base -> 'file_id'
    THEN
        RETURN NULL;
    ELSIF dbos_branch.attributes(in_theirs) <> dbos_branch.attributes(in_base) THEN
        IF is_read OR dbos_branch.attributes(in_ours) IS DISTINCT FROM dbos_branch.attributes(in_base) THEN
            RETURN NULL;
        END IF;
        result := dbos_branch.attributes(in_theirs);
    END IF;
    FOREACH name IN ARRAY ARRAY['modified_at', 'accessed_at', 'changed_at'] LOOP
        IF in_ours -> name = in_base -> name OR in_theirs -> name <> in_base -> name
            AND (in_theirs ->> name)::timestamptz > (in_ours ->> name)::timestamptz
        THEN
            result := result || jsonb_build_object(name, in_theirs -> name,
                replace(name, '_at', '_ns'), in_theirs -> replace(name, '_at', '_ns'));
        END IF;
    END LOOP;
    RETURN result || jsonb_build_object('created_at', in_theirs -> 'created_at',
        'revision', greatest((in_ours ->> 'revision')::int8, (in_theirs ->> 'revision')::int8) + 1,
        'links', (in_ours ->> 'links')::int4 + (in_theirs ->> 'links')::int4 - (in_base ->> 'links')::int4);
END
$$;

-- A root without a row has the default attributes.
CREATE OR REPLACE FUNCTION dbos_branch.resolve_root(in_base jsonb, in_ours jsonb, in_theirs jsonb)
RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
    base jsonb := coalesce(in_base, in_theirs || '{"mode": 16877, "uid": null, "gid": null,
        "xattrs": null, "modified_at": null, "accessed_at": null, "changed_at": null}');
BEGIN
    RETURN dbos_branch.resolve_directory(base, coalesce(in_ours, base), in_theirs);
END
$$;

-- A branch ends the claims on a file that it changes. The trunk's writer may have ended them too.
CREATE OR REPLACE FUNCTION dbos_branch.resolve_claim(in_base jsonb, in_ours jsonb, in_theirs jsonb)
RETURNS jsonb LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN in_theirs IS NULL AND (in_ours IS NULL OR in_ours = in_base) THEN '{}'::jsonb END
$$;

-- dbfs_delete looks for hard links only in a tree that has this row.
CREATE OR REPLACE FUNCTION dbos_branch.finish_tree(in_old jsonb, in_new jsonb) RETURNS text
LANGUAGE plpgsql AS $$
BEGIN
    IF in_old IS NULL THEN
        PERFORM fs.lock_tree((in_new ->> 'home')::int8, in_new ->> 'user_name');
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.charged_bytes(in_row jsonb) RETURNS int8
LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
    RETURN CASE WHEN fs.is_charged(in_row ->> 'parent', (in_row ->> 'is_alias')::bool)
                THEN fs.stored_bytes((in_row ->> 'size')::int8, (in_row ->> 'blocks')::int8,
                                     (in_row ->> 'block_size')::int4) ELSE 0 END;
END
$$;

-- Does for a merged entry what the triggers of `directory` do on the trunk.
CREATE OR REPLACE FUNCTION dbos_branch.charge(in_home int8, in_user text, in_bytes int8)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    q record;
BEGIN
    PERFORM 1 FROM fs.quota WHERE home = in_home AND user_name = in_user;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    UPDATE fs.quota SET used_bytes = used_bytes + in_bytes
    WHERE home = in_home AND user_name = in_user RETURNING used_bytes, limit_bytes INTO q;
    -- An entry that has shrunk may come later. All entries are merged, so their sum decides.
    IF in_bytes > 0 AND q.used_bytes > q.limit_bytes THEN
        PERFORM 1 FROM public.directory
        WHERE home = in_home AND user_name = in_user AND fs.is_charged(parent, is_alias)
        HAVING sum(fs.stored_bytes(size, blocks, block_size)) > q.limit_bytes;
        IF FOUND THEN
            RAISE EXCEPTION 'disk quota exceeded: user % may store % bytes', in_user, q.limit_bytes
                USING ERRCODE = 'FS122', HINT = 'delete files, or raise the limit with `dbos fs quota`';
        END IF;
    END IF;
END
$$;

CREATE OR REPLACE FUNCTION dbos_branch.collect_later(in_home int8, in_user text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO dbos_branch.uncollected VALUES (in_home, in_user) ON CONFLICT DO NOTHING;
END
$$;

-- A rebase finishes the entries too, but inside a branch.
CREATE OR REPLACE FUNCTION dbos_branch.leave_uncollected(in_home int8, in_user text) RETURNS void
LANGUAGE plpgsql AS $$
BEGIN
    RETURN;
END
$$;

-- Returns the reason of a conflict.
CREATE OR REPLACE FUNCTION dbos_branch.finish_entry(in_old jsonb, in_new jsonb) RETURNS text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    e      record;
    growth int8 := dbos_branch.charged_bytes(in_new) - dbos_branch.charged_bytes(in_old);
    folder text;
    entry  text;
    holder text;
BEGIN
    SELECT * INTO e FROM jsonb_to_record(coalesce(in_new, in_old))
        AS x (home int8, user_name text, parent text, name text);
    -- The holder may have read the file, and not yet have written it.
    IF in_old IS NOT NULL AND (in_new IS NULL OR in_new -> 'file_id' <> in_old -> 'file_id'
                               OR in_new -> 'version' <> in_old -> 'version') THEN
        holder := dbos_branch.lock_holder(e.home, e.user_name, (in_old ->> 'file_id')::int8, NULL, 0,
                                          9223372036854775807, true);
        IF holder IS NOT NULL THEN
            RETURN format('the trunk holds a lock on it (%s)', holder);
        END IF;
    END IF;
    IF growth <> 0 THEN
        PERFORM dbos_branch.charge(e.home, e.user_name, growth);
    END IF;
    IF in_old ->> 'kind' = '0' AND in_new ->> 'kind' IS DISTINCT FROM '0' THEN
        folder := fs.child_path(e.parent, e.name);
        PERFORM 1 FROM directory d
        WHERE d.home = e.home AND d.user_name = e.user_name AND d.parent = folder LIMIT 1;
        RETURN CASE WHEN FOUND THEN 'the trunk has created an entry in this directory' END;
    ELSIF in_old IS NOT NULL THEN
        RETURN NULL;
    ELSIF e.parent = '~' THEN
        -- A mount of the trunk may have the file open, so it is detached at the trunk's epoch.
        entry := lpad(fs.lock_tree(e.home, e.user_name)::text, 19, '0') || substring(e.name, 20);
        PERFORM fs.move_entry(e.home, e.user_name, '~', e.name, '~', entry) WHERE entry <> e.name;
        PERFORM dbos_branch.collect_later(e.home, e.user_name);
    ELSIF starts_with(e.parent, '/') AND e.parent <> '/' THEN
        folder := fs.parent_path(e.parent);
        entry := split_part(e.parent, '/', -1);
        PERFORM 1 FROM directory d WHERE d.home = e.home AND d.user_name = e.user_name
            AND d.parent = folder AND d.name = entry AND d.kind = 0;
        RETURN CASE WHEN NOT FOUND THEN 'the trunk has removed or renamed its directory' END;
    END IF;
    RETURN NULL;
END
$$;
REVOKE EXECUTE ON FUNCTION dbos_branch.finish_entry FROM PUBLIC;

-- Frees some blocks of the files that merges have deleted. A mount that has such a file open frees
-- it later. True: call it again.
CREATE OR REPLACE FUNCTION dbos_branch.free_files() RETURNS bool
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
DECLARE
    t     record;
    batch record;
BEGIN
    SELECT * INTO t FROM dbos_branch.uncollected LIMIT 1;
    IF NOT FOUND THEN
        RETURN false;
    END IF;
    SELECT count(*) AS total, min(c.inode) FILTER (WHERE c.is_large) AS large INTO batch
    FROM fs.collect(t.home, t.user_name) c;
    IF batch.large IS NOT NULL THEN
        PERFORM fs.shrink(t.home, t.user_name, batch.large, NULL, 0);
    ELSIF batch.total = 0 THEN
        DELETE FROM dbos_branch.uncollected u WHERE u.home = t.home AND u.user_name = t.user_name;
    END IF;
    RETURN true;
END
$$;
