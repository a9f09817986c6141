-- The comments on the file system. The manual's tables of columns show this text.

COMMENT ON SCHEMA fs IS
    'The file system''s views, bookkeeping and procedures. Names and blocks are in the paper''s tables in `public`.';

COMMENT ON VIEW fs.files IS 'One row per name, in all trees that you may read.';
COMMENT ON COLUMN fs.files.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.files.path IS 'The path in that tree.';
COMMENT ON COLUMN fs.files.type IS
    '`file`, `directory`, `symlink`, `fifo`, `socket`, `character device` or `block device`.';
COMMENT ON COLUMN fs.files.size IS 'Its bytes, with holes.';
COMMENT ON COLUMN fs.files.used_bytes IS
    'Its bytes without holes. Only one name of a file has them.';
COMMENT ON COLUMN fs.files.owner IS 'The owner''s numeric id. It is NULL if it was never set.';
COMMENT ON COLUMN fs.files.group_id IS 'The group''s numeric id. It is NULL if it was never set.';
COMMENT ON COLUMN fs.files.mode IS 'The permission bits, such as 420 for octal 644.';
COMMENT ON COLUMN fs.files.links IS 'The number of its names.';
COMMENT ON COLUMN fs.files.created_at IS 'When it was created.';
COMMENT ON COLUMN fs.files.accessed_at IS 'Its access time.';
COMMENT ON COLUMN fs.files.modified_at IS 'When its content last changed.';
COMMENT ON COLUMN fs.files.changed_at IS 'When its content or attributes last changed.';
COMMENT ON COLUMN fs.files.inode IS 'The inode number.';
COMMENT ON COLUMN fs.files.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.files.parent IS 'The path of its directory.';
COMMENT ON COLUMN fs.files.name IS 'The last part of its path.';

-- The paper's tables.

COMMENT ON TABLE fs_user IS
    'One row per user of the file system, as in the DBOS paper. Files are in `os.files`. The primary key is `user_name`.';
COMMENT ON COLUMN fs_user.user_name IS 'The user.';
COMMENT ON COLUMN fs_user.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs_user.block_size IS 'The block size of new files, 65,536 bytes by default.';

COMMENT ON TABLE directory IS
    'One row per name and its inode, as in the DBOS paper. `os.files` is easier to read. The primary key is (`home`, `user_name`, `parent`, `name`).';
COMMENT ON COLUMN directory.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN directory.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN directory.parent IS
    'The path of its directory. The file `/a/b/c` has the parent `/a/b`. The root has no row.';
COMMENT ON COLUMN directory.name IS 'The last part of its path.';
COMMENT ON COLUMN directory.kind IS
    '0 directory, 1 localized file, 2 parallel file. Symbolic links and special files have kind 1.';
COMMENT ON COLUMN directory.file_id IS 'The inode number.';
COMMENT ON COLUMN directory.size IS 'Its bytes.';
COMMENT ON COLUMN directory.block_size IS 'The bytes of each block.';
COMMENT ON COLUMN directory.version IS 'It grows with each change of content.';
COMMENT ON COLUMN directory.created_at IS 'When it was created.';
COMMENT ON COLUMN directory.modified_at IS 'When its content last changed.';
COMMENT ON COLUMN directory.cut_size IS
    'The block size of the stored content. It is NULL if none was ever written.';
COMMENT ON COLUMN directory.mode IS
    'As in `struct stat`. NULL stands for octal 755 in a directory, and otherwise for 644.';
COMMENT ON COLUMN directory.uid IS
    'The owner''s numeric id. NULL stands for the user who mounts the tree.';
COMMENT ON COLUMN directory.gid IS 'The group''s numeric id, or NULL.';
COMMENT ON COLUMN directory.device IS 'The number of a device file.';
COMMENT ON COLUMN directory.links IS 'The number of its names. NULL stands for 1.';
COMMENT ON COLUMN directory.is_alias IS 'True in all rows of an inode but the original.';
COMMENT ON COLUMN directory.blocks IS
    'The number of its stored blocks. It is NULL if they are not counted.';
COMMENT ON COLUMN directory.xattrs IS
    'The number of its extended attributes. NULL stands for none.';
COMMENT ON COLUMN directory.accessed_at IS 'Its access time. NULL stands for `created_at`.';
COMMENT ON COLUMN directory.accessed_ns IS 'The nanoseconds to add to `accessed_at`.';
COMMENT ON COLUMN directory.modified_ns IS 'The nanoseconds to add to `modified_at`.';
COMMENT ON COLUMN directory.changed_at IS
    'When its content or attributes last changed. NULL stands for `modified_at`.';
COMMENT ON COLUMN directory.revision IS
    'The count of its changes by the procedures of the schema `fs`.';

COMMENT ON TABLE localized_file IS
    'One row per block of a file that is stored in its user''s partition, as in the DBOS paper. Files are in `os.files`. The primary key is (`home`, `file_id`, `block_no`).';
COMMENT ON COLUMN localized_file.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN localized_file.file_id IS 'The inode number.';
COMMENT ON COLUMN localized_file.block_no IS 'The block''s number in the file, from 0.';
COMMENT ON COLUMN localized_file.data IS
    'The bytes. A missing block, and the missing end of a short one, read as zeros.';

COMMENT ON TABLE parallel_file IS
    'One row per block of a file that is spread over all partitions, as in the DBOS paper. Files are in `os.files`. The primary key is (`block_key`, `file_id`, `block_no`).';
COMMENT ON COLUMN parallel_file.block_key IS 'The block''s partition key, from `dbfs_block_key`.';
COMMENT ON COLUMN parallel_file.file_id IS 'The inode number.';
COMMENT ON COLUMN parallel_file.block_no IS 'The block''s number in the file, from 0.';
COMMENT ON COLUMN parallel_file.data IS
    'The bytes. A missing block, and the missing end of a short one, read as zeros.';

-- Attributes, mounts and locks.

COMMENT ON TABLE fs.root IS
    'One row per tree, with the attributes of its root directory, which is inode -1. The primary key is (`home`, `user_name`).';
COMMENT ON COLUMN fs.root.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.root.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.root.mode IS 'As in `struct stat`.';
COMMENT ON COLUMN fs.root.uid IS 'The owner''s numeric id, or NULL.';
COMMENT ON COLUMN fs.root.gid IS 'The group''s numeric id, or NULL.';
COMMENT ON COLUMN fs.root.xattrs IS 'The number of its extended attributes. NULL stands for none.';
COMMENT ON COLUMN fs.root.created_at IS 'When it was created.';
COMMENT ON COLUMN fs.root.accessed_at IS 'Its access time.';
COMMENT ON COLUMN fs.root.accessed_ns IS 'The nanoseconds to add to `accessed_at`.';
COMMENT ON COLUMN fs.root.modified_at IS 'When its content last changed.';
COMMENT ON COLUMN fs.root.modified_ns IS 'The nanoseconds to add to `modified_at`.';
COMMENT ON COLUMN fs.root.changed_at IS 'When its content or attributes last changed.';

COMMENT ON TABLE fs.xattr IS
    'One row per extended attribute. The primary key is (`home`, `user_name`, `inode`, `name`).';
COMMENT ON COLUMN fs.xattr.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.xattr.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.xattr.inode IS 'The inode number.';
COMMENT ON COLUMN fs.xattr.name IS 'The attribute''s name.';
COMMENT ON COLUMN fs.xattr.value IS 'Its value.';

COMMENT ON TABLE fs.quota IS
    'One row per tree that has a quota. The primary key is (`home`, `user_name`).';
COMMENT ON COLUMN fs.quota.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.quota.user_name IS 'The user.';
COMMENT ON COLUMN fs.quota.limit_bytes IS 'The quota.';
COMMENT ON COLUMN fs.quota.used_bytes IS 'The use, which triggers on `directory` maintain.';

COMMENT ON TABLE fs.tree IS
    'One row per tree, with the state of the mounts'' heartbeat protocol. The primary key is (`home`, `user_name`).';
COMMENT ON COLUMN fs.tree.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.tree.user_name IS 'The user.';
COMMENT ON COLUMN fs.tree.epoch IS 'The count of the heartbeats of all its mounts.';
COMMENT ON COLUMN fs.tree.mounted_until IS 'Until then, a deleted file may be open.';

COMMENT ON TABLE fs.mount IS
    'One row per mount, `put -r` or `restore`. The primary key is (`home`, `user_name`, `mount_id`).';
COMMENT ON COLUMN fs.mount.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.mount.user_name IS 'The user whose tree it serves.';
COMMENT ON COLUMN fs.mount.mount_id IS 'Its random number.';
COMMENT ON COLUMN fs.mount.description IS 'What it is, and where it runs.';
COMMENT ON COLUMN fs.mount.last_seen IS 'Its last heartbeat.';
COMMENT ON COLUMN fs.mount.steady_since IS 'No heartbeat was late since then.';
COMMENT ON COLUMN fs.mount.confirmed IS
    '`fs.handle` lists the files that it had open at this epoch.';
COMMENT ON COLUMN fs.mount.lockers IS
    'The processes that have held or awaited a file lock through it for a second. `os.locks` and `os.waits` show them.';

COMMENT ON TABLE fs.handle IS
    'One row per file that a mount had open at its last heartbeat. The primary key is (`home`, `user_name`, `inode`, `mount_id`).';
COMMENT ON COLUMN fs.handle.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.handle.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.handle.inode IS 'The inode number. Each mount also has a row for -1.';
COMMENT ON COLUMN fs.handle.mount_id IS 'The mount.';

COMMENT ON TABLE fs.file_lock IS
    'One row per lock on a range of a file. The primary key is (`home`, `user_name`, `inode`, `is_flock`, `mount_id`, `owner`, `first_byte`).';
COMMENT ON COLUMN fs.file_lock.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.file_lock.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.file_lock.inode IS 'The inode number.';
COMMENT ON COLUMN fs.file_lock.is_flock IS
    'True for `flock`, and false for `fcntl`. The two kinds do not conflict.';
COMMENT ON COLUMN fs.file_lock.mount_id IS 'The mount.';
COMMENT ON COLUMN fs.file_lock.owner IS 'Linux''s number for the holder within that mount.';
COMMENT ON COLUMN fs.file_lock.first_byte IS 'The start of the range.';
COMMENT ON COLUMN fs.file_lock.last_byte IS 'Its last byte.';
COMMENT ON COLUMN fs.file_lock.is_exclusive IS 'True for a write lock.';
COMMENT ON COLUMN fs.file_lock.pid IS
    'The holder''s process on the mount''s machine. -1 marks a delegation.';

COMMENT ON TABLE fs.block_claim IS
    'One row per claim of a writer for direct writes. The primary key is (`home`, `user_name`, `inode`, `claim_id`).';
COMMENT ON COLUMN fs.block_claim.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.block_claim.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.block_claim.inode IS 'The inode number.';
COMMENT ON COLUMN fs.block_claim.claim_id IS 'The claim''s random number.';
COMMENT ON COLUMN fs.block_claim.permits IS 'The number of its rows in `fs.block_permit`.';
COMMENT ON COLUMN fs.block_claim.first_unrecorded IS
    'The first block beyond the end of the file. It is NULL if the claim overwrites.';
COMMENT ON COLUMN fs.block_claim.used_at IS 'When the writer last recorded a write.';

COMMENT ON TABLE fs.block_permit IS
    'One row per claim and partition key. The primary key is (`permit_key`, `claim_id`).';
COMMENT ON COLUMN fs.block_permit.permit_key IS 'The partition key, from 0.';
COMMENT ON COLUMN fs.block_permit.claim_id IS 'The claim.';
COMMENT ON COLUMN fs.block_permit.inode IS 'The inode number.';
COMMENT ON COLUMN fs.block_permit.last_block IS 'The highest block that it has stored.';
COMMENT ON COLUMN fs.block_permit.uses IS 'The count of its uses.';

COMMENT ON TABLE fs.made_private IS
    'One row per entry that was made private. The row stays until the entry is opened again, also after its deletion. The primary key is (`home`, `user_name`, `file_id`, `cause`).';
COMMENT ON COLUMN fs.made_private.home IS 'The partition key of the user''s tree.';
COMMENT ON COLUMN fs.made_private.user_name IS 'The user whose tree it is in.';
COMMENT ON COLUMN fs.made_private.file_id IS 'The inode number.';
COMMENT ON COLUMN fs.made_private.cause IS '`mode`, or `move` into a private directory.';
COMMENT ON COLUMN fs.made_private.parent IS 'The directory in which it was open.';
COMMENT ON COLUMN fs.made_private.name IS 'The name that it had there.';
COMMENT ON COLUMN fs.made_private.kind IS 'As in `directory`.';
COMMENT ON COLUMN fs.made_private.mode IS 'Its private mode.';

-- Procedures by path.
COMMENT ON FUNCTION dbfs_create_user(text, int8, int4) IS
    'Adds a user of the file system. Returns false if the name is taken.';
COMMENT ON FUNCTION dbfs_create(int8, text, text, text, text, text, int4, int8, int4) IS
    'Creates a directory or an empty file.';
COMMENT ON FUNCTION dbfs_stat(int8, text, text, text) IS 'Looks up one entry.';
COMMENT ON FUNCTION dbfs_list(int8, text, text) IS 'Lists a directory by name.';
COMMENT ON FUNCTION dbfs_rename(int8, text, text, text, text, text, text, text) IS
    'Renames a file, or a directory with its contents.';
COMMENT ON FUNCTION dbfs_replace(int8, text, text, text, text, text, text, text, text) IS
    'Renames over an existing file, which gets another name for the caller to delete. Returns false if there was none.';
COMMENT ON FUNCTION fs.create_partial(int8, text, text, text, text, text, int4, int8, int4) IS
    'Creates a private file for new content.';
COMMENT ON FUNCTION fs.publish_partial(int8, text, text, text, text, text, text, text, text, int8, int4) IS
    'Renames such a file into place. It takes the attributes of the file that it replaces.';
COMMENT ON FUNCTION dbfs_give(int8, text, text, text, int8, text, text, text, text, text) IS
    'Moves a file with one name to another user.';
COMMENT ON FUNCTION dbfs_delete(int8, text, text, text) IS
    'Deletes a localized file or an empty directory. Returns false for a parallel or a large file.';
COMMENT ON FUNCTION dbfs_write(int8, text, text, text, int8, bytea) IS
    'Writes to a localized file, and returns its new size. A NULL offset appends.';
COMMENT ON FUNCTION dbfs_read(int8, text, text, text, int8, int8) IS
    'Reads a range of a localized file. The first row describes the file, and whole blocks follow.';
COMMENT ON FUNCTION dbfs_truncate(int8, text, text, text, int8) IS
    'Shortens a localized file, or extends it with zeros.';
COMMENT ON FUNCTION dbfs_write_many(int8, text, text[], text[], int8[], bytea[]) IS
    'Makes several writes to localized files atomically.';
COMMENT ON FUNCTION dbfs_read_many(int8, text, text[], text[], int8[], int8) IS
    'Makes several reads as of one moment.';
COMMENT ON FUNCTION dbfs_write_parallel(int8, text, text, text, int8, bytea) IS
    'As `dbfs_write`, for a parallel file.';
COMMENT ON FUNCTION dbfs_read_parallel(int8, text, text, text, int8, int8) IS
    'As `dbfs_read`, for a parallel file.';
COMMENT ON FUNCTION dbfs_truncate_parallel(int8, text, text, text, int8) IS
    'As `dbfs_truncate`, for a parallel file.';
COMMENT ON FUNCTION dbfs_delete_parallel(int8, text, text, text) IS 'Deletes a parallel file.';
COMMENT ON FUNCTION dbfs_set_block_size(int8, text, text, text, int4) IS
    'Rewrites a file with another block size.';
COMMENT ON FUNCTION dbfs_empty(int8, text, text, text, text, int8) IS
    'Empties a file of any size. Its blocks move to a new file for the caller to delete.';
COMMENT ON FUNCTION dbfs_written(int8, text, text, text) IS
    'Returns the end of a file''s last stored block.';
COMMENT ON FUNCTION dbfs_shorten(int8, text, text, text, int8) IS
    'Sets a file''s size without looking for blocks.';
COMMENT ON FUNCTION dbfs_check_directory(int8, text, text, text) IS
    'Checks that a directory exists, and locks it against rename and delete.';
COMMENT ON FUNCTION dbfs_block_key(int8, int8) IS
    'Returns the partition key of a parallel file''s block.';
COMMENT ON FUNCTION fs.write_file(text, text, bytea) IS
    'Creates a file, or replaces its content and keeps its attributes.';
COMMENT ON FUNCTION fs.read_file(text, text) IS 'Returns the content of a file of up to 16 MiB.';

-- Procedures by inode.
COMMENT ON FUNCTION fs.create_inode(int8, text, int8, text, int8, int4, int8, int8, int8, int4, bytea) IS
    'Creates an inode of any type.';
COMMENT ON FUNCTION fs.link(int8, text, int8, int8, int8, text) IS 'Adds a name to an inode.';
COMMENT ON FUNCTION fs.unlink(int8, text, int8, text, bool) IS 'Removes a name.';
COMMENT ON FUNCTION fs.rename(int8, text, int8, text, int8, text, text) IS
    'Renames an entry. It replaces, refuses or exchanges an existing one.';
COMMENT ON FUNCTION fs.graft(int8, text, int8, int8, int8, text) IS
    'Replaces an entry, with all that is below it, by a file or a detached tree.';
COMMENT ON FUNCTION fs.set_attributes(int8, text, int8, int4, int8, int8, int8, timestamptz, int4, timestamptz, int4) IS
    'Sets those attributes of an inode that are not NULL.';
COMMENT ON FUNCTION fs.set_xattr(int8, text, int8, bytea, bytea, bool) IS
    'Sets or removes an extended attribute.';
COMMENT ON FUNCTION fs.write(int8, text, int8, int8, int8[], bytea[], timestamptz) IS
    'Writes to an inode. Returns false if `fs.write_parallel` is needed.';
COMMENT ON FUNCTION fs.write_parallel(int8, text, int8, int8, int8[], bytea[], timestamptz) IS
    'Writes to an inode whose blocks are spread over the partitions.';
COMMENT ON FUNCTION fs.write_buffered(int8, text, int8, int8, int8[], bytea[], timestamptz, bool, bool) IS
    'As `fs.write`, for writes made at an earlier time.';
COMMENT ON FUNCTION fs.write_buffered_parallel(int8, text, int8, int8, int8[], bytea[], timestamptz, bool, bool) IS
    'As `fs.write_parallel`, for writes made at an earlier time.';
COMMENT ON FUNCTION fs.set_buffered_attributes(int8, text, int8, int4, int4, int8, int8, int8, int8, timestamptz, int4, timestamptz, int4, timestamptz) IS
    'Stores the attributes that have joined buffered writes, unless another client has replaced them.';
COMMENT ON FUNCTION fs.check_history(int8, text, int8, int8, int8) IS
    'Fails with FS116 if a file has gone back since the caller saw this version.';
COMMENT ON FUNCTION fs.store_batch(int8, text, int4, int8[], text[], int8[], int4[], int8[], int8[], int8[], int4[], int8[], bytea[], timestamptz[], timestamptz[], int4[], timestamptz[], int4[], timestamptz[], int8[], timestamptz[], int4[]) IS
    'Creates the inodes that a mount with `--write-back` has collected. Returns those that do not fit.';
COMMENT ON FUNCTION fs.store_names_and_batch(int8, text, int8[], int8[], text[], int8[], text[], int8[], timestamptz[], int4, int8[], text[], int8[], int4[], int8[], int8[], int8[], int4[], int8[], bytea[], timestamptz[], timestamptz[], int4[], timestamptz[], int4[], timestamptz[], int8[], timestamptz[], int4[]) IS
    'Renames and unlinks stored files for such a mount, and then calls `fs.store_batch`.';
COMMENT ON FUNCTION fs.shrink(int8, text, int8, int8, int8) IS 'Does one step of a truncation.';
COMMENT ON FUNCTION fs.punch(int8, text, int8, int8, int8, int8) IS
    'Does one step of making a hole.';
COMMENT ON FUNCTION fs.join_mount(int8, text, int8, text) IS 'Registers a mount of a tree.';
COMMENT ON FUNCTION fs.fence_mount(int8, text, int8) IS
    'Records a mount''s promise to send its heartbeats on a connection of their own.';
COMMENT ON FUNCTION fs.heartbeat(int8, text, int8, int8, int8[]) IS
    'Renews a mount''s registration, and records its open files.';
COMMENT ON FUNCTION fs.leave_mount(int8, text, int8) IS
    'Removes a mount, with its open files and locks.';
COMMENT ON FUNCTION fs.collect(int8, text) IS
    'Deletes some detached inodes that no mount has open.';
COMMENT ON FUNCTION fs.set_lock(int8, text, int8, bool, int8, int8, int8, int8, bool, int8, float8) IS
    'Takes or releases a file lock. It recalls a delegation.';
COMMENT ON FUNCTION fs.lock_conflict(int8, text, int8, bool, int8, int8, int8, int8, bool) IS
    'Returns a file lock that conflicts with the given one.';
COMMENT ON FUNCTION fs.delegate_locks(int8, text, int8, bool, int8, int8) IS
    'Lets one mount manage the locks of a file.';
COMMENT ON FUNCTION fs.return_locks(int8, text, int8, bool, int8, int8, int8[], int8[], int8[], bool[], int8[]) IS
    'Ends such a delegation.';
COMMENT ON FUNCTION fs.recall_locks(int8, text, int8, bool, float8) IS
    'Recalls a delegation, and waits for its end.';
COMMENT ON FUNCTION fs.set_quota(int8, text, int8) IS 'Sets a tree''s quota. NULL removes it.';

-- Direct writes.
COMMENT ON FUNCTION fs.claim_blocks(int8, text, int8, int8, int4, bool, int8) IS
    'Takes a claim for direct writes. Returns no row if the caller must use transactions.';
COMMENT ON FUNCTION fs.put_blocks(int8, int8, int8, int8[], int8[], bytea[]) IS
    'Stores the blocks of one permit''s partition. Returns false if the claim has ended.';
COMMENT ON FUNCTION fs.record_extension(int8, text, int8, int8, int8, int8, int8, bytea, timestamptz, bool, bool) IS
    'Extends a file by its directly written blocks. Returns false if the claim has ended.';
COMMENT ON FUNCTION fs.record_overwrite(int8, text, int8, int8) IS
    'Gives a directly overwritten file a new version. Returns false if the claim has ended.';
COMMENT ON FUNCTION fs.end_claim(int8, text, int8, int8) IS
    'Ends a claim, and deletes its unrecorded blocks.';
COMMENT ON FUNCTION fs.end_idle_claim(interval) IS
    'Ends one claim that has been idle. Returns false if there was none.';
