-- Mounts, their open files, and the deletion of detached inodes. Each call is a
-- single-partition transaction.
--
-- Opening a file writes nothing. Each heartbeat lists the files that are open instead, with the
-- epoch that the previous heartbeat returned. The list is younger than that epoch, so it shows
-- whether the mount holds an inode that was detached earlier. An inode is deleted only when every
-- mount has sent such a list and none names it.
--
-- A heartbeat never waits for work. It waits only for its own row of fs.mount, which no procedure
-- keeps locked while it works or waits. Work that needs a live mount locks that mount's fence
-- instead: its row of fs.handle for the root, inode -1, which no heartbeat changes. A mount of
-- release ee1f47e2 has no fence, and sends its heartbeats behind its work.

-- Registers a mount and returns the epoch. in_mount is a fresh random number.
CREATE OR REPLACE FUNCTION fs.join_mount(in_home int8, in_user text, in_mount int8, in_description text)
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    current int8 := fs.lock_tree(in_home, in_user);
BEGIN
    -- A mount that returns after it has expired may hold inodes of any epoch.
    INSERT INTO fs.mount (home, user_name, mount_id, description, confirmed)
        VALUES (in_home, in_user, in_mount, in_description, 0);
    UPDATE fs.tree SET mounted_until = now() + interval '5 minutes' WHERE home = in_home AND user_name = in_user;
    RETURN current;
END
$$;

-- Gives a mount its fence. The mount promises to send heartbeats on a connection of their own.
CREATE OR REPLACE FUNCTION fs.fence_mount(in_home int8, in_user text, in_mount int8) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM fs.mount WHERE home = in_home AND user_name = in_user AND mount_id = in_mount FOR KEY SHARE;
    IF FOUND THEN
        INSERT INTO fs.handle (home, user_name, inode, mount_id) VALUES (in_home, in_user, -1, in_mount)
            ON CONFLICT DO NOTHING;
    END IF;
END
$$;

-- Raises an error if a mount has expired, and so has lost its locks and its detached inodes.
CREATE OR REPLACE FUNCTION fs.check_mount(in_home int8, in_user text, in_mount int8) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF in_mount IS NULL THEN
        RETURN;
    END IF;
    PERFORM 1 FROM fs.handle
        WHERE home = in_home AND user_name = in_user AND inode = -1 AND mount_id = in_mount FOR KEY SHARE;
    IF NOT FOUND THEN
        PERFORM 1 FROM fs.mount WHERE home = in_home AND user_name = in_user AND mount_id = in_mount FOR KEY SHARE;
    END IF;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'this client was silent for too long, and has lost its locks and unfinished files'
            USING ERRCODE = 'FS005';
    END IF;
END
$$;

-- Removes a mount with its handles and locks.
CREATE OR REPLACE FUNCTION fs.leave_mount(in_home int8, in_user text, in_mount int8) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM fs.mount WHERE home = in_home AND user_name = in_user AND mount_id = in_mount;
    DELETE FROM fs.handle WHERE home = in_home AND user_name = in_user AND mount_id = in_mount;
    DELETE FROM fs.file_lock WHERE home = in_home AND user_name = in_user AND mount_id = in_mount;
    -- If the tree is locked, mounted_until runs out by itself.
    PERFORM 1 FROM fs.tree WHERE home = in_home AND user_name = in_user FOR UPDATE SKIP LOCKED;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    PERFORM 1 FROM fs.mount WHERE home = in_home AND user_name = in_user LIMIT 1;
    IF NOT FOUND THEN
        UPDATE fs.tree SET mounted_until = NULL WHERE home = in_home AND user_name = in_user;
    END IF;
END
$$;

-- Removes the mounts that have been silent for in_silence. One whose work is still running stays
-- until a later call.
CREATE OR REPLACE FUNCTION fs.expire_mounts(in_home int8, in_user text, in_silence interval)
RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    m record;
BEGIN
    FOR m IN SELECT mount_id FROM fs.mount
             WHERE home = in_home AND user_name = in_user AND last_seen < now() - in_silence FOR UPDATE SKIP LOCKED
    LOOP
        PERFORM 1 FROM fs.handle WHERE home = in_home AND user_name = in_user AND inode = -1 AND mount_id = m.mount_id;
        IF FOUND THEN
            PERFORM 1 FROM fs.handle
                WHERE home = in_home AND user_name = in_user AND inode = -1 AND mount_id = m.mount_id
                FOR UPDATE SKIP LOCKED;
            CONTINUE WHEN NOT FOUND;
        END IF;
        PERFORM fs.leave_mount(in_home, in_user, m.mount_id);
    END LOOP;
END
$$;

-- If the tree has been locked for seconds, counts the mounts without a fence as alive. Their
-- heartbeats may be queued behind work that waits for that lock.
CREATE OR REPLACE FUNCTION fs.excuse_mounts(in_home int8, in_user text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    m record;
BEGIN
    PERFORM 1 FROM fs.tree WHERE home = in_home AND user_name = in_user
                             AND mounted_until < now() + interval '5 minutes' - interval '2 seconds';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    FOR m IN SELECT mount_id FROM fs.mount WHERE home = in_home AND user_name = in_user FOR NO KEY UPDATE SKIP LOCKED
    LOOP
        PERFORM 1 FROM fs.handle WHERE home = in_home AND user_name = in_user AND inode = -1 AND mount_id = m.mount_id;
        CONTINUE WHEN FOUND;
        UPDATE fs.mount SET last_seen = now() WHERE home = in_home AND user_name = in_user AND mount_id = m.mount_id;
    END LOOP;
END
$$;

-- Records that a mount is alive and has the inodes in_open open. in_epoch is the last epoch that the
-- mount was told. Returns the new epoch, or NULL if the mount has expired.
--
-- A rollback takes the epoch back, together with the locks: released ones return, and held ones vanish.
-- The mount then expires.
CREATE OR REPLACE FUNCTION fs.heartbeat(in_home int8, in_user text, in_mount int8, in_epoch int8, in_open int8[])
RETURNS int8 LANGUAGE plpgsql AS $$
DECLARE
    current int8;
    steady  timestamptz;
BEGIN
    PERFORM 1 FROM fs.tree WHERE home = in_home AND user_name = in_user AND epoch < in_epoch;
    IF FOUND THEN
        UPDATE fs.mount SET last_seen = now() - interval '1 day'
            WHERE home = in_home AND user_name = in_user AND mount_id = in_mount;
        PERFORM fs.expire_mounts(in_home, in_user, interval '1 hour');
        RETURN NULL;
    END IF;
    UPDATE fs.mount SET confirmed = in_epoch, last_seen = now(),
                        steady_since = CASE WHEN last_seen < now() - interval '4 seconds' THEN now() ELSE steady_since END
        WHERE home = in_home AND user_name = in_user AND mount_id = in_mount RETURNING steady_since INTO steady;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    -- The lock's holder may still detach inodes at the old epoch, so the epoch stays meanwhile.
    SELECT epoch + 1 INTO current FROM fs.tree WHERE home = in_home AND user_name = in_user FOR UPDATE SKIP LOCKED;
    IF FOUND THEN
        UPDATE fs.tree SET epoch = current, mounted_until = now() + interval '5 minutes'
            WHERE home = in_home AND user_name = in_user;
    ELSE
        PERFORM fs.excuse_mounts(in_home, in_user);
    END IF;
    DELETE FROM fs.handle WHERE home = in_home AND user_name = in_user AND mount_id = in_mount
                            AND inode <> -1 AND inode NOT IN (SELECT unnest(in_open));
    FOR n IN 1 .. cardinality(in_open) LOOP
        INSERT INTO fs.handle (home, user_name, inode, mount_id) VALUES (in_home, in_user, in_open[n], in_mount)
            ON CONFLICT DO NOTHING;
    END LOOP;
    -- After an outage all mounts look dead. They get time to return before one expires the others.
    IF steady < now() - interval '5 seconds' THEN
        PERFORM fs.expire_mounts(in_home, in_user, interval '10 seconds');
    END IF;
    RETURN coalesce(current, in_epoch);
END
$$;

-- Deletes some of the detached inodes that nobody has open, and returns a row for each that it worked
-- on. The caller must empty a file with fs.shrink if `is_large`, and repeat until no row is returned.
CREATE OR REPLACE FUNCTION fs.collect(in_home int8, in_user text)
RETURNS TABLE (inode int8, is_large bool) LANGUAGE plpgsql AS $$
DECLARE
    current int8 := fs.lock_tree(in_home, in_user);
    horizon text;
    budget  int8 := 256;  -- blocks and rows
    path    text;
    o       record;
    e       record;
BEGIN
    -- Without a live mount as witness, silence may be an outage. So this waits as long as a mount
    -- waits for the database.
    PERFORM 1 FROM fs.tree t WHERE t.home = in_home AND t.user_name = in_user AND t.mounted_until < now();
    IF FOUND THEN
        PERFORM fs.expire_mounts(in_home, in_user, interval '5 minutes');
    END IF;
    SELECT fs.detached_name(coalesce(min(m.confirmed), current + 1), 0) INTO horizon FROM fs.mount m
        WHERE m.home = in_home AND m.user_name = in_user;
    FOR o IN SELECT d.name, d.kind, d.file_id, d.size, (d.size + d.block_size - 1) / d.block_size AS span FROM directory d
             WHERE d.home = in_home AND d.user_name = in_user AND d.parent = '~' AND d.name < horizon
               AND NOT fs.predates_branch(d.created_at)
               AND NOT EXISTS (SELECT 1 FROM fs.handle h
                               WHERE h.home = in_home AND h.user_name = in_user AND h.inode = d.file_id)
             ORDER BY d.name LIMIT 128
    LOOP
        EXIT WHEN budget <= 0;
        inode := o.file_id;
        is_large := o.size > 0 AND (o.kind = 2 OR o.size > 4194304 OR o.span > 1024);
        RETURN NEXT;
        CONTINUE WHEN is_large;
        IF o.kind = 0 THEN
            path := '~/' || o.name;
            FOR e IN SELECT d.parent, d.name FROM directory d
                     WHERE d.home = in_home AND d.user_name = in_user
                       AND d.parent >= path COLLATE "C" AND d.parent < (path || '0') COLLATE "C" LIMIT 256
            LOOP
                PERFORM fs.remove_name(in_home, in_user, e.parent, e.name, current);
            END LOOP;
            EXIT WHEN FOUND;
        END IF;
        budget := budget - 1 - greatest(o.span, o.size / 65536);
        DELETE FROM localized_file l WHERE l.home = in_home AND l.file_id = o.file_id;
        DELETE FROM fs.xattr x WHERE x.home = in_home AND x.user_name = in_user AND x.inode = o.file_id;
        DELETE FROM directory d WHERE d.home = in_home AND d.user_name = in_user AND d.parent = '~' AND d.name = o.name;
    END LOOP;
END
$$;

-- A mount keeps its lease while a disk is nearly full. PostgreSQL lets only a superuser store a
-- custom setting.
DO $$
BEGIN
    ALTER FUNCTION fs.heartbeat SET dbos_provenance.essential = 'on';
EXCEPTION WHEN insufficient_privilege THEN
    NULL;
END
$$;
