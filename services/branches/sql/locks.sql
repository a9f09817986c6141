-- Locks on files. Those of a branch exclude no program of the trunk, so the merge looks for one.

CREATE OR REPLACE FUNCTION dbos_branch.note_lock(in_home int8, in_user text, in_inode int8,
    in_is_flock bool, in_first int8, in_last int8, in_exclusive bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO dbos_branch.locked_file
    VALUES (in_home, in_user, in_inode, in_is_flock, in_first, in_last, in_exclusive)
    ON CONFLICT DO NOTHING;
END
$$;

-- Names a process of the trunk whose lock excludes the given one. A NULL in_is_flock stands for both
-- kinds.
CREATE OR REPLACE FUNCTION dbos_branch.lock_holder(in_home int8, in_user text, in_inode int8,
    in_is_flock bool, in_first int8, in_last int8, in_exclusive bool) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    holder text;
BEGIN
    -- This recalls a delegation, so that the table has the programs' locks.
    PERFORM 1 FROM fs.file_lock l
    WHERE l.home = in_home AND l.user_name = in_user AND l.inode = in_inode AND l.pid = -1 FOR UPDATE;
    PERFORM 1 FROM fs.file_lock l WHERE l.home = in_home AND l.user_name = in_user AND l.inode = in_inode;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    -- Silence is no outage if the partition has had its leader meanwhile. Without a heartbeat of this
    -- subject, the leader reports its own start.
    IF dbos_last_heartbeat('fs.mount', in_home, 0) < now() - interval '15 seconds' THEN
        PERFORM fs.expire_mounts(in_home, in_user, interval '10 seconds');
    END IF;
    SELECT format('%s, through the mount of %s', coalesce('process ' || nullif(l.pid, -1), 'a process'),
                  m.description) INTO holder
    FROM fs.file_lock l
    JOIN fs.mount m ON m.home = in_home AND m.user_name = in_user AND m.mount_id = l.mount_id
    WHERE l.home = in_home AND l.user_name = in_user AND l.inode = in_inode
        AND l.is_flock = coalesce(in_is_flock, l.is_flock) AND (l.is_exclusive OR in_exclusive)
        AND l.first_byte <= in_last AND l.last_byte >= in_first
    LIMIT 1;
    RETURN holder;
END
$$;

-- Returns the reason of a conflict for a row of dbos_branch.locked_file.
CREATE OR REPLACE FUNCTION dbos_branch.check_lock(in_row jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    l      record;
    holder text;
BEGIN
    SELECT * INTO l FROM jsonb_to_record(in_row) AS x (home int8, user_name text, inode int8,
        is_flock bool, first_byte int8, last_byte int8, is_exclusive bool);
    holder := dbos_branch.lock_holder(l.home, l.user_name, l.inode, l.is_flock, l.first_byte,
                                      l.last_byte, l.is_exclusive);
    IF holder IS NULL THEN
        RETURN NULL;
    END IF;
    RETURN format('the trunk holds a lock on %s of %s (%s)',
        coalesce((SELECT fs.child_path(d.parent, d.name) FROM public.directory d
                  WHERE d.home = l.home AND d.user_name = l.user_name AND d.file_id = l.inode LIMIT 1), '/'),
        l.user_name, holder);
END
$$;
