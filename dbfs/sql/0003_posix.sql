-- POSIX attributes, extended attributes, mounts, locks and quotas.
--
-- A row of `directory` is a name and a copy of its inode. `file_id` is the inode number. The rows
-- of a file with several hard links have the same file_id, and every change updates all of them.
-- Rows whose parent starts with '~' are detached: no path leads to them.

CREATE SCHEMA IF NOT EXISTS fs;

ALTER TABLE directory
    ADD COLUMN IF NOT EXISTS mode        int4,         -- st_mode; NULL: 755 for a directory, else 644
    ADD COLUMN IF NOT EXISTS uid         int8,         -- NULL: the user who mounts the tree
    ADD COLUMN IF NOT EXISTS gid         int8,
    ADD COLUMN IF NOT EXISTS device      int8,
    ADD COLUMN IF NOT EXISTS links       int4,         -- NULL: 1
    ADD COLUMN IF NOT EXISTS is_alias    bool,         -- true in all rows of an inode but one
    ADD COLUMN IF NOT EXISTS blocks      int8,         -- stored blocks; NULL: not counted
    ADD COLUMN IF NOT EXISTS xattrs      int4,         -- rows in fs.xattr; NULL: none
    ADD COLUMN IF NOT EXISTS accessed_at timestamptz,  -- NULL: created_at
    ADD COLUMN IF NOT EXISTS accessed_ns int4,         -- nanoseconds after that microsecond
    ADD COLUMN IF NOT EXISTS modified_ns int4,
    ADD COLUMN IF NOT EXISTS changed_at  timestamptz,  -- NULL: modified_at
    -- Counts the changes by the procedures of the schema fs. If NULL, so are the columns above.
    ADD COLUMN IF NOT EXISTS revision    int8;

CREATE INDEX IF NOT EXISTS directory_by_inode ON directory (home, user_name, file_id);

CREATE OR REPLACE FUNCTION fs.fresh_number() RETURNS int8 LANGUAGE sql AS $$
    SELECT hashtextextended(gen_random_uuid()::text, 0) & 9223372036854775807
$$;

-- A directory has no blocks, so a caller could give it any file_id. An inode number must be unique.
UPDATE directory d SET file_id = fs.fresh_number()
    WHERE kind = 0 AND (file_id < 0 OR EXISTS (
        SELECT 1 FROM directory o
        WHERE o.home = d.home AND o.user_name = d.user_name AND o.file_id = d.file_id
          AND (o.parent <> d.parent OR o.name <> d.name)));

-- The attributes of a user's root directory, which is inode -1.
CREATE TABLE IF NOT EXISTS fs.root (
    home        int8        NOT NULL,
    user_name   text        NOT NULL,
    mode        int4        NOT NULL DEFAULT 16877,
    uid         int8,
    gid         int8,
    xattrs      int4,
    created_at  timestamptz NOT NULL DEFAULT now(),
    accessed_at timestamptz NOT NULL DEFAULT now(),
    accessed_ns int4,
    modified_at timestamptz NOT NULL DEFAULT now(),
    modified_ns int4,
    changed_at  timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (home, user_name)
);

-- Procedures lock this row to change names, mounts or locks of the tree.
CREATE TABLE IF NOT EXISTS fs.tree (
    home          int8 NOT NULL,
    user_name     text NOT NULL,
    epoch         int8 NOT NULL DEFAULT 0,  -- counts the heartbeats of all mounts
    mounted_until timestamptz,              -- until then, a deleted file may be open
    PRIMARY KEY (home, user_name)
);

CREATE TABLE IF NOT EXISTS fs.xattr (
    home      int8  NOT NULL,
    user_name text  NOT NULL,
    inode     int8  NOT NULL,
    name      bytea NOT NULL,
    value     bytea NOT NULL,
    PRIMARY KEY (home, user_name, inode, name)
);

CREATE TABLE IF NOT EXISTS fs.mount (
    home         int8        NOT NULL,
    user_name    text        NOT NULL,
    mount_id     int8        NOT NULL,
    description  text        NOT NULL,
    last_seen    timestamptz NOT NULL DEFAULT now(),
    steady_since timestamptz NOT NULL DEFAULT now(),  -- no heartbeat was late since then
    confirmed    int8        NOT NULL,  -- fs.handle lists the files that it had open at this epoch
    PRIMARY KEY (home, user_name, mount_id)
);

-- The files that a mount had open at its last heartbeat.
CREATE TABLE IF NOT EXISTS fs.handle (
    home      int8 NOT NULL,
    user_name text NOT NULL,
    inode     int8 NOT NULL,
    mount_id  int8 NOT NULL,
    PRIMARY KEY (home, user_name, inode, mount_id)
);

CREATE TABLE IF NOT EXISTS fs.file_lock (
    home         int8 NOT NULL,
    user_name    text NOT NULL,
    inode        int8 NOT NULL,
    is_flock     bool NOT NULL,  -- flock and fcntl locks do not conflict with each other
    mount_id     int8 NOT NULL,
    owner        int8 NOT NULL,
    first_byte   int8 NOT NULL,
    last_byte    int8 NOT NULL,
    is_exclusive bool NOT NULL,
    pid          int8 NOT NULL,
    PRIMARY KEY (home, user_name, inode, is_flock, mount_id, owner, first_byte)
);

-- Only a user with a quota has a row, so other writers share no counter.
CREATE TABLE IF NOT EXISTS fs.quota (
    home        int8 NOT NULL,
    user_name   text NOT NULL,
    limit_bytes int8 NOT NULL CHECK (limit_bytes >= 0),
    used_bytes  int8 NOT NULL,
    PRIMARY KEY (home, user_name)
);

-- The size of a file without its holes.
CREATE OR REPLACE FUNCTION fs.stored_bytes(in_size int8, in_blocks int8, in_block_size int4)
RETURNS int8 LANGUAGE sql IMMUTABLE AS $$
    SELECT least(in_size, in_blocks * in_block_size)
$$;

-- True if a row of `directory` counts towards its user's quota.
CREATE OR REPLACE FUNCTION fs.is_charged(in_parent text, in_is_alias bool)
RETURNS bool LANGUAGE sql IMMUTABLE AS $$
    SELECT in_is_alias IS NOT TRUE AND NOT starts_with(in_parent, '~')
$$;

-- Adds a change of a row to the quota of its user, and refuses growth beyond the limit.
CREATE OR REPLACE FUNCTION fs.charge() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    q      record;
    stored int8;
    growth int8;
    change int8;
BEGIN
    PERFORM 1 FROM fs.quota WHERE home = NEW.home AND user_name = NEW.user_name;
    IF NOT FOUND THEN
        RETURN NULL;
    END IF;
    stored := fs.stored_bytes(NEW.size, NEW.blocks, NEW.block_size);
    growth := stored;
    change := stored * fs.is_charged(NEW.parent, NEW.is_alias)::int4;
    IF TG_OP = 'UPDATE' AND OLD.user_name = NEW.user_name THEN
        growth := growth - fs.stored_bytes(OLD.size, OLD.blocks, OLD.block_size);
        change := change - (stored - growth) * fs.is_charged(OLD.parent, OLD.is_alias)::int4;
    END IF;
    UPDATE fs.quota SET used_bytes = used_bytes + change
        WHERE home = NEW.home AND user_name = NEW.user_name RETURNING used_bytes, limit_bytes INTO q;
    -- A detached file is not charged, because it may be about to replace another. It must fit alone.
    IF growth > 0 AND NEW.is_alias IS NOT TRUE
       AND (CASE WHEN starts_with(NEW.parent, '~') THEN stored ELSE q.used_bytes END) > q.limit_bytes THEN
        RAISE EXCEPTION 'disk quota exceeded: user % may store % bytes', NEW.user_name, q.limit_bytes
            USING ERRCODE = 'FS122', HINT = 'delete files, or raise the limit with `dbos fs quota`';
    END IF;
    RETURN NULL;
END
$$;

-- Takes a row that leaves its user's tree off the quota.
CREATE OR REPLACE FUNCTION fs.credit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM 1 FROM fs.quota WHERE home = OLD.home AND user_name = OLD.user_name;
    IF FOUND AND fs.is_charged(OLD.parent, OLD.is_alias) THEN
        UPDATE fs.quota SET used_bytes = used_bytes - fs.stored_bytes(OLD.size, OLD.blocks, OLD.block_size)
            WHERE home = OLD.home AND user_name = OLD.user_name;
    END IF;
    RETURN NULL;
END
$$;

CREATE OR REPLACE TRIGGER charge_insert AFTER INSERT ON directory
    FOR EACH ROW WHEN (NEW.size > 0) EXECUTE FUNCTION fs.charge();
CREATE OR REPLACE TRIGGER charge_update
    AFTER UPDATE OF size, blocks, is_alias, parent, user_name ON directory FOR EACH ROW
    WHEN (NEW.size <> OLD.size OR NEW.user_name <> OLD.user_name
          OR starts_with(NEW.parent, '~') <> starts_with(OLD.parent, '~')
          OR NEW.blocks IS DISTINCT FROM OLD.blocks OR NEW.is_alias IS DISTINCT FROM OLD.is_alias)
    EXECUTE FUNCTION fs.charge();
CREATE OR REPLACE TRIGGER credit_delete AFTER DELETE ON directory
    FOR EACH ROW WHEN (OLD.size > 0) EXECUTE FUNCTION fs.credit();
CREATE OR REPLACE TRIGGER credit_gift AFTER UPDATE OF user_name ON directory
    FOR EACH ROW WHEN (NEW.user_name <> OLD.user_name) EXECUTE FUNCTION fs.credit();

CREATE OR REPLACE VIEW fs.files AS
SELECT user_name,
       CASE WHEN parent = '/' THEN '' ELSE parent END || '/' || name AS path,
       CASE WHEN kind = 0 THEN 'directory'
            ELSE CASE mode >> 12 WHEN 10 THEN 'symlink' WHEN 1 THEN 'fifo' WHEN 12 THEN 'socket'
                                 WHEN 2 THEN 'character device' WHEN 6 THEN 'block device'
                                 ELSE 'file' END END AS type,
       size,
       CASE WHEN is_alias THEN 0 ELSE fs.stored_bytes(size, blocks, block_size) END AS used_bytes,
       uid AS owner,
       gid AS group_id,
       coalesce(mode & 4095, CASE WHEN kind = 0 THEN 493 ELSE 420 END) AS mode,
       coalesce(links, 1) AS links,
       created_at,
       coalesce(accessed_at, created_at) AS accessed_at,
       modified_at,
       coalesce(changed_at, modified_at) AS changed_at,
       file_id AS inode, home, parent, name
FROM directory
WHERE NOT starts_with(parent, '~');
