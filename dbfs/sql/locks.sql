-- File locks. Each call is a single-partition transaction.
--
-- A mount that is the only one to lock a file takes a **delegation**: an exclusive lock on the whole
-- file, with the pid -1 and a random owner. The mount then keeps its programs' locks in memory. The
-- delegation is a row, so it excludes other mounts also after a failover.
--
-- The mount has a read lease on that row. Locking the row therefore recalls the delegation: the mount
-- replaces it by its programs' locks, and then gives the lease back. A mount that has lost the lease
-- does the same. PostgreSQL has no leases, so nothing is delegated there.

-- Replaces the mount's locks of one kind on an inode by a delegation with the owner in_owner. Returns
-- false, with no change, if another mount has a lock there.
CREATE OR REPLACE FUNCTION fs.delegate_locks(in_home int8, in_user text, in_inode int8, in_is_flock bool,
                                             in_mount int8, in_owner int8) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM fs.mount WHERE home = in_home AND user_name = in_user ORDER BY mount_id FOR NO KEY UPDATE;
    PERFORM fs.check_mount(in_home, in_user, in_mount);
    PERFORM 1 FROM fs.file_lock WHERE home = in_home AND user_name = in_user AND inode = in_inode
                                  AND is_flock = in_is_flock AND mount_id <> in_mount;
    IF FOUND THEN
        RETURN false;
    END IF;
    DELETE FROM fs.file_lock WHERE home = in_home AND user_name = in_user AND inode = in_inode AND is_flock = in_is_flock;
    INSERT INTO fs.file_lock VALUES (in_home, in_user, in_inode, in_is_flock, in_mount, in_owner,
                                     0, 9223372036854775807, true, -1);
    RETURN true;
END
$$;

-- Replaces a delegation by locks. Element n of each array belongs to one lock. Does nothing if the
-- delegation is gone, as it is after the mount has expired.
CREATE OR REPLACE FUNCTION fs.return_locks(in_home int8, in_user text, in_inode int8, in_is_flock bool, in_mount int8,
                                           in_owner int8, in_owners int8[], in_firsts int8[], in_lasts int8[],
                                           in_exclusive bool[], in_pids int8[]) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM fs.file_lock WHERE home = in_home AND user_name = in_user AND inode = in_inode AND is_flock = in_is_flock
                               AND mount_id = in_mount AND owner = in_owner AND first_byte = 0;
    IF NOT FOUND THEN
        RETURN;
    END IF;
    FOR n IN 1 .. cardinality(in_owners) LOOP
        INSERT INTO fs.file_lock VALUES (in_home, in_user, in_inode, in_is_flock, in_mount, in_owners[n],
                                         in_firsts[n], in_lasts[n], in_exclusive[n], in_pids[n]);
    END LOOP;
END
$$;

-- Recalls a delegation, and waits up to in_wait_s seconds for its end. The delegation of a dead mount
-- stays until that mount expires.
CREATE OR REPLACE FUNCTION fs.recall_locks(in_home int8, in_user text, in_inode int8, in_is_flock bool, in_wait_s float8)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    LOOP
        PERFORM 1 FROM fs.file_lock WHERE home = in_home AND user_name = in_user AND inode = in_inode
                                      AND is_flock = in_is_flock AND pid = -1 FOR UPDATE;
        EXIT WHEN NOT FOUND;
        EXIT WHEN NOT wait_for_change(in_wait_s);
    END LOOP;
END
$$;

-- Returns a lock of another owner that conflicts with the given one.
CREATE OR REPLACE FUNCTION fs.lock_conflict(in_home int8, in_user text, in_inode int8, in_is_flock bool, in_mount int8,
                                            in_owner int8, in_first int8, in_last int8, in_exclusive bool)
RETURNS TABLE (first_byte int8, last_byte int8, is_exclusive bool, pid int8, mount_id int8) LANGUAGE sql AS $$
    SELECT l.first_byte, l.last_byte, l.is_exclusive, l.pid, l.mount_id FROM fs.file_lock l
        WHERE l.home = in_home AND l.user_name = in_user AND l.inode = in_inode AND l.is_flock = in_is_flock
          AND (l.mount_id <> in_mount OR l.owner <> in_owner) AND (l.is_exclusive OR in_exclusive)
          AND l.first_byte <= in_last AND l.last_byte >= in_first
        LIMIT 1
$$;

-- Replaces the list from which os.locks and os.waits name a mount's processes. An element has the inode,
-- is_flock and owner of a lock, and the machine, pid, runner_pid and job of its process. That of a waiter
-- also has the time since, and the range and mode that it wants. The login of a sandbox's mount has the job.
CREATE OR REPLACE FUNCTION fs.note_lockers(in_home int8, in_user text, in_mount int8, in_lockers jsonb)
RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    UPDATE fs.mount SET lockers = (
        SELECT jsonb_agg(e || jsonb_strip_nulls(jsonb_build_object(
                   'job', nullif(current_setting('dbos.login_job', true), ''))))
        FROM jsonb_array_elements(in_lockers) e)
    WHERE home = in_home AND user_name = in_user AND mount_id = in_mount;
END
$$;

-- Does nothing on the trunk. A branch replaces it to remember the lock until its merge.
CREATE OR REPLACE FUNCTION fs.note_lock(in_home int8, in_user text, in_inode int8, in_is_flock bool, in_first int8,
                                        in_last int8, in_exclusive bool) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    RETURN;
END
$$;

-- Locks a range of bytes for an owner, or unlocks it if in_exclusive is NULL. Waits up to in_wait_s
-- seconds for conflicting locks, and returns NULL if one is left. Otherwise it returns whether the
-- owner now holds any lock of this kind on the inode.
CREATE OR REPLACE FUNCTION fs.set_lock(in_home int8, in_user text, in_inode int8, in_is_flock bool, in_mount int8,
                                       in_owner int8, in_first int8, in_last int8, in_exclusive bool, in_pid int8,
                                       in_wait_s float8) RETURNS bool LANGUAGE plpgsql AS $$
DECLARE
    low  int8 := in_first;
    high int8 := in_last;
    l    record;
BEGIN
    -- A caller that does not wait takes a refusal for a program's lock. So it allows a mount that has
    -- lost its lease in a failover the time to return its delegation.
    IF in_exclusive IS NOT NULL THEN
        PERFORM fs.recall_locks(in_home, in_user, in_inode, in_is_flock, CASE WHEN in_wait_s > 0 THEN in_wait_s ELSE 3 END);
    END IF;
    WHILE in_exclusive IS NOT NULL AND in_wait_s > 0 LOOP
        PERFORM 1 FROM fs.lock_conflict(in_home, in_user, in_inode, in_is_flock, in_mount, in_owner, low, high, in_exclusive);
        EXIT WHEN NOT FOUND;
        IF NOT wait_for_change(in_wait_s) THEN
            RETURN NULL;
        END IF;
    END LOOP;
    -- This serializes the callers without the tree's lock, which a long transaction may hold. Of two
    -- callers, each sees the row of the mount that joined first.
    PERFORM 1 FROM fs.mount WHERE home = in_home AND user_name = in_user ORDER BY mount_id FOR NO KEY UPDATE;
    IF in_exclusive IS NOT NULL THEN
        PERFORM fs.check_mount(in_home, in_user, in_mount);
        PERFORM 1 FROM fs.lock_conflict(in_home, in_user, in_inode, in_is_flock, in_mount, in_owner, low, high, in_exclusive);
        IF FOUND THEN
            RETURN NULL;
        END IF;
    END IF;
    -- The owner's ranges that touch the new one are merged with it, or cut back.
    FOR l IN SELECT first_byte, last_byte, is_exclusive, pid FROM fs.file_lock
             WHERE home = in_home AND user_name = in_user AND inode = in_inode AND is_flock = in_is_flock
               AND mount_id = in_mount AND owner = in_owner AND first_byte - 1 <= in_last AND last_byte >= in_first - 1
    LOOP
        DELETE FROM fs.file_lock
            WHERE home = in_home AND user_name = in_user AND inode = in_inode AND is_flock = in_is_flock
              AND mount_id = in_mount AND owner = in_owner AND first_byte = l.first_byte;
        IF l.is_exclusive = in_exclusive THEN
            low := least(low, l.first_byte);
            high := greatest(high, l.last_byte);
            CONTINUE;
        END IF;
        IF l.first_byte < in_first THEN
            INSERT INTO fs.file_lock VALUES (in_home, in_user, in_inode, in_is_flock, in_mount, in_owner,
                                             l.first_byte, in_first - 1, l.is_exclusive, l.pid);
        END IF;
        IF l.last_byte > in_last THEN
            INSERT INTO fs.file_lock VALUES (in_home, in_user, in_inode, in_is_flock, in_mount, in_owner,
                                             in_last + 1, l.last_byte, l.is_exclusive, l.pid);
        END IF;
    END LOOP;
    IF in_exclusive IS NOT NULL THEN
        INSERT INTO fs.file_lock VALUES (in_home, in_user, in_inode, in_is_flock, in_mount, in_owner,
                                         low, high, in_exclusive, in_pid);
        PERFORM fs.note_lock(in_home, in_user, in_inode, in_is_flock, in_first, in_last, in_exclusive);
    END IF;
    RETURN EXISTS (SELECT 1 FROM fs.file_lock
                   WHERE home = in_home AND user_name = in_user AND inode = in_inode AND is_flock = in_is_flock
                     AND mount_id = in_mount AND owner = in_owner);
END
$$;
