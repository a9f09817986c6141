//! Serves the most frequent requests on the thread that reads them.
//!
//! Handing a request to the Tokio runtime costs more than answering it from memory. So lookups and opens
//! are answered here if the lease cache can, and reads and changes begin here (`here_first`). All other
//! requests go to [`Operations`].

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use dbfs::posix::{Inode, ROOT};
use fuser::asynchronous::AsyncAdapter;
use fuser::*;

use crate::attributes::xattr_name;
use crate::buffer::WriteRequest;
use crate::callers::{acting, acting_now};
use crate::file::Descriptor;
use crate::here_first;
use crate::killable::killable_for;
use crate::lock;
use crate::operations::Operations;
use crate::reply::stored_name;
use crate::unserved::LateState;

pub(crate) struct Shortcut {
    state: LateState,
    rest: AsyncAdapter<Operations>,
    runtime: tokio::runtime::Handle,
}

impl Shortcut {
    /// The current Tokio runtime runs the requests that need the database.
    pub fn new(state: LateState) -> Self {
        let runtime = tokio::runtime::Handle::current();
        let rest = AsyncAdapter::with_runtime(Operations(state.share()), runtime.clone());
        Self {
            state,
            rest,
            runtime,
        }
    }

    /// Begins a request here, for the job of its caller.
    fn begin(&self, request: &Request, serve: impl Future<Output = ()> + Send + 'static) {
        let caller = self.state.callers.of(request.pid());
        here_first::run(&self.runtime, acting(caller, serve));
    }

    /// Begins a change of names here. With `--write-back`, it usually ends here too.
    fn change_names(
        &self,
        request: &Request,
        reply: ReplyEmpty,
        change: impl Future<Output = Result<(), Errno>> + Send + 'static,
    ) {
        self.begin(request, async move {
            match change.await {
                Ok(()) => reply.ok(),
                Err(error) => reply.error(error),
            }
        });
    }

    fn remove(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        as_directory: bool,
        reply: ReplyEmpty,
    ) {
        let state = self.state.clone();
        let name = name.to_owned();
        let removal = async move { state.remove(parent, &name, as_directory).await };
        self.change_names(request, reply, removal);
    }

    /// The descriptor, if closing it waits for nothing.
    fn idle(&self, handle: FileHandle) -> Option<Arc<Descriptor>> {
        (self.state.descriptor(handle.0).ok()).filter(|descriptor| descriptor.file.is_idle())
    }

    /// As `State::stored`.
    fn stored(&self, number: i64) -> Option<Inode> {
        {
            let mut known = lock(&self.state.known);
            let row = known.row(number);
            if row.is_some() || known.is_unstored(number) {
                return row;
            }
        }
        if number == ROOT {
            return self.state.volume.cached_root();
        }
        let known = self.state.last_seen(number)?;
        let found = self.state.volume.cached(&known.parent, &known.name);
        found.filter(|inode| inode.number == number)
    }

    /// As `State::reported`. `read` finds the stored inode.
    fn current(&self, number: i64, read: impl Fn() -> Option<Inode>) -> Option<Inode> {
        let Some(file) = self.state.open_file(number) else {
            // A stale file may still have readers.
            return read().filter(|_| !self.state.sizes.has_readers(self.state.ino(number)));
        };
        let _settled = file.storing.try_settled()?;
        let mut inode = read()?;
        lock(&file.buffer).apply_to(&mut inode);
        let delay = self
            .state
            .sizes
            .admit(self.state.ino(number), inode.size, Instant::now());
        delay.is_none().then_some(inode)
    }

    /// As `State::child`.
    fn stored_child(&self, parent: i64, name: &str) -> Option<Option<Inode>> {
        {
            let mut known = lock(&self.state.known);
            if known.directories.contains_key(&parent) {
                return known.child(parent, name);
            }
        }
        let path = self.stored(parent)?.path();
        let found = self.state.volume.cached(&path, name)?;
        (self.stored(parent)?.path() == path).then_some(Some(found))
    }

    /// As `State::look_up`.
    fn child(&self, parent: i64, name: &str) -> Option<Option<Inode>> {
        let Some(stored) = self.stored_child(parent, name)? else {
            return Some(None);
        };
        let again =
            || (self.stored_child(parent, name)?).filter(|again| again.number == stored.number);
        let inode = self.current(stored.number, again)?;
        self.state.remember(&stored);
        Some(Some(inode))
    }

    /// True if an inode is known to have no file capability.
    fn lacks_capability(&self, number: i64) -> bool {
        // Linux asks before every write through the page cache, which must not wait for the previous
        // write. That write removes a capability that another client has set meanwhile.
        let is_dirty = self
            .state
            .open_file(number)
            .is_some_and(|file| file.is_dirty());
        let inode = if is_dirty {
            self.state.last_seen(number)
        } else {
            self.stored(number)
        };
        inode.is_some_and(|inode| !inode.has_xattrs)
    }
}

macro_rules! pass_on {
    ($($name:ident($($argument:ident: $kind:ty),*);)*) => {$(
        fn $name(&self, request: &Request, $($argument: $kind),*) {
            self.rest.$name(request, $($argument),*);
        }
    )*};
}

impl Filesystem for Shortcut {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        self.state.negotiate(config)
    }

    fn destroy(&self) {
        self.rest.destroy();
    }

    fn interrupt(&self, request: &Request, id: RequestId) -> Result<(), Errno> {
        self.rest.interrupt(request, id)
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let (directory, stored) = (self.state.number(parent), stored_name(name).ok());
        self.state
            .observe(directory, stored.as_deref(), crate::Use::LookedUp);
        match stored.and_then(|name| Some((self.child(directory, &name)?, name))) {
            Some((Some(inode), name)) => {
                let (for_attributes, for_name) = self.state.times_to_live(&inode, directory, &name);
                let attributes = self.state.file_attributes(&inode);
                reply.entry_with_ttls(&for_attributes, &for_name, &attributes, Generation(0));
            }
            Some((None, name)) => match self.state.absence(directory, &name) {
                Ok((ttl, none)) => reply.entry(&ttl, &none, Generation(0)),
                Err(error) => reply.error(error),
            },
            None => self.rest.lookup(request, parent, name, reply),
        }
    }

    /// The asynchronous trait lacks this request.
    fn readdirplus(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        let (state, caller) = (self.state.clone(), request.pid());
        here_first::run(&self.runtime, async move {
            let page = state.page_at(
                (state.number(ino), handle.0),
                offset,
                reply.remaining_capacity(),
            );
            match killable_for(caller, page).await {
                Ok(page) => {
                    state.fill((handle.0, offset), page, &mut reply);
                    reply.ok();
                }
                Err(error) => reply.error(error),
            }
        });
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        self.state.forget(self.state.number(ino), lookups);
    }

    fn getattr(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: Option<FileHandle>,
        reply: ReplyAttr,
    ) {
        let number = self.state.number(ino);
        let found = self.current(number, || self.stored(number));
        match found.filter(|own| !own.is_directory() || !self.state.has_outdated_listing(number)) {
            Some(inode) => {
                // The default list of a directory is looked up in the row that was read last.
                if inode.is_directory() {
                    self.state.note(&inode);
                }
                let ttl = self.state.time_to_live(&inode);
                reply.attr(&ttl, &self.state.file_attributes(&inode));
            }
            None => self.rest.getattr(request, ino, handle, reply),
        }
    }

    fn getxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        size: u32,
        reply: ReplyXattr,
    ) {
        let number = self.state.number(ino);
        let is_absent = match xattr_name(name) {
            Ok(b"security.capability") => self.lacks_capability(number),
            Ok(_) => self.stored(number).is_some_and(|own| !own.has_xattrs),
            Err(_) => false,
        };
        if is_absent && name == "security.selinux" {
            // After this error, `ls -l` does not ask for each further entry.
            reply.error(Errno::EOPNOTSUPP);
        } else if is_absent {
            reply.error(Errno::ENODATA);
        } else {
            self.rest.getxattr(request, ino, name, size, reply);
        }
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        set: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let state = self.state.clone();
        let thread = request.pid();
        let handle = handle.map(|handle| handle.0);
        self.begin(request, async move {
            match state
                .set_attributes(state.number(ino), set, handle, thread)
                .await
            {
                Ok(inode) => {
                    reply.attr(&state.time_to_live(&inode), &state.file_attributes(&inode))
                }
                Err(error) => reply.error(error),
            }
        });
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let state = self.state.clone();
        let name = name.to_owned();
        let new = state.new_inode(FileType::Directory, mode, owner);
        self.begin(request, async move {
            let inode = match state.make(parent, &name, new, umask).await {
                Ok(inode) => inode,
                Err(error) => return reply.error(error),
            };
            state.remember(&inode);
            let ttl = state.time_to_live(&inode);
            let attributes = state.file_attributes(&inode);
            reply.entry_with_ttls(&ttl, &Duration::ZERO, &attributes, Generation(0));
        });
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let state = self.state.clone();
        let name = name.to_owned();
        let new = state.new_inode(FileType::RegularFile, mode, owner);
        self.begin(request, async move {
            match state
                .make_and_open(parent, &name, new, umask, flags.0)
                .await
            {
                Ok((inode, (handle, flags))) => reply.created_with_ttls(
                    &state.time_to_live(&inode),
                    &Duration::ZERO,
                    &state.file_attributes(&inode),
                    Generation(0),
                    FileHandle(handle),
                    flags,
                ),
                Err(error) => reply.error(error),
            }
        });
    }

    fn read(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let state = self.state.clone();
        let descriptor = match state.descriptor(handle.0) {
            Ok(descriptor) => descriptor,
            Err(error) => return reply.error(error),
        };
        let thread = request.pid();
        let user = state.user_of(&descriptor, thread);
        // Only a direct read names its owner.
        let is_for_pages = owner.is_none();
        let read = async move {
            let data = state.read(&descriptor, offset, size, is_for_pages);
            match killable_for(thread, data).await {
                Ok(data) => reply.data(&data),
                Err(error) => reply.error(error),
            }
        };
        here_first::run(&self.runtime, acting(user, read));
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(request, parent, name, false, reply);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(request, parent, name, true, reply);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let state = self.state.clone();
        let name = name.to_owned();
        let new_name = new_name.to_owned();
        let rename = async move {
            state
                .rename(parent, &name, new_parent, &new_name, flags)
                .await
        };
        self.change_names(request, reply, rename);
    }

    /// A write that goes straight into the buffer is copied once less.
    fn write(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let state = self.state.clone();
        let descriptor = match state.descriptor(handle.0) {
            Ok(descriptor) => descriptor,
            Err(error) => return reply.error(error),
        };
        // The pages of a mapping go to their offsets, whatever the descriptor's flags are.
        let appends =
            flags.0 & libc::O_APPEND != 0 && !write_flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let write = WriteRequest {
            offset: (!appends).then_some(offset as i64),
            end: offset.saturating_add(data.len() as u64),
            data: &[],
            flags: write_flags,
            thread: request.pid(),
        };
        let user = state.user_of(&descriptor, write.thread);
        let syncs = flags.0 & libc::O_DSYNC != 0;
        let _entered = self.runtime.enter();
        let at_once = || state.write_now(&descriptor, WriteRequest { data, ..write });
        if !syncs && acting_now(user, at_once) {
            return reply.written(data.len() as u32);
        }
        let data = data.to_vec();
        here_first::run(&self.runtime, async move {
            let write = WriteRequest {
                data: &data,
                ..write
            };
            let mut written = acting(user, state.write(&descriptor, write)).await;
            if syncs && written.is_ok() {
                written = state.sync(&descriptor, true).await;
            }
            match written {
                Ok(()) => reply.written(data.len() as u32),
                Err(error) => reply.error(error),
            }
        });
    }

    fn open(
        &self,
        request: &Request,
        ino: INodeNo,
        flags: OpenFlags,
        kill: bool,
        reply: ReplyOpen,
    ) {
        let number = self.state.number(ino);
        let held = self.state.hold(number);
        let open = self.state.open_file(number);
        let was_open = open.is_some();
        let caller = self.state.callers.of(request.pid());
        let is_plain = |own: &Inode| {
            open.as_ref().is_none_or(|file| file.admits(own))
                && !acting_now(caller, || self.state.hides_reads(own, flags.0))
        };
        let Some(inode) = self.stored(number).filter(is_plain) else {
            return self.rest.open(request, ino, flags, kill, reply);
        };
        self.state.note(&inode);
        match acting_now(caller, || {
            self.state.open_stored(&inode, held, was_open, flags.0)
        }) {
            Ok((handle, flags)) => reply.opened(FileHandle(handle), flags),
            Err(error) => reply.error(error),
        }
    }

    fn flush(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        // The close of a written file must find out whether the writes are still there.
        let is_unwritten = |own: &Arc<Descriptor>| !own.file.is_written.load(Ordering::SeqCst);
        match self
            .idle(handle)
            .filter(is_unwritten)
            .map(|descriptor| descriptor.check())
        {
            Some(Ok(())) => reply.ok(),
            Some(Err(error)) => reply.error(error),
            None => {
                let state = self.state.clone();
                let thread = request.pid();
                here_first::run(&self.runtime, async move {
                    match state
                        .close_descriptor(handle.0, owner.0 as i64, thread)
                        .await
                    {
                        Ok(()) => reply.ok(),
                        Err(error) => reply.error(error),
                    }
                });
            }
        }
    }

    fn release(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        flags: OpenFlags,
        owner: Option<LockOwner>,
        flush: bool,
        reply: ReplyEmpty,
    ) {
        let Some(descriptor) = self.idle(handle) else {
            return self
                .rest
                .release(request, ino, handle, flags, owner, flush, reply);
        };
        self.state.remove_descriptor(handle.0, &descriptor);
        reply.ok();
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let (handle, flags) = self.state.open_directory(self.state.number(ino));
        reply.opened(FileHandle(handle), flags);
    }

    fn releasedir(
        &self,
        _: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        lock(&self.state.listings).close(self.state.number(ino), handle.0);
        reply.ok();
    }

    pass_on! {
        readlink(ino: INodeNo, reply: ReplyData);
        mknod(parent: INodeNo, name: &OsStr, kind: FileType, mode: Mode, umask: Mode, device: u32,
            owner: Owner, labels: &[SecurityContext<'_>], reply: ReplyEntry);
        symlink(parent: INodeNo, name: &OsStr, target: &Path, owner: Owner,
            labels: &[SecurityContext<'_>], reply: ReplyEntry);
        tmpfile(parent: INodeNo, mode: Mode, umask: Mode, flags: OpenFlags, kill: bool, owner: Owner,
            labels: &[SecurityContext<'_>], reply: ReplyCreate);
        link(ino: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry);
        fsync(ino: INodeNo, handle: FileHandle, data_only: bool, reply: ReplyEmpty);
        getlk(ino: INodeNo, handle: FileHandle, owner: LockOwner, start: u64, end: u64, kind: LockType,
            reply: ReplyLock);
        setlk(ino: INodeNo, handle: FileHandle, owner: LockOwner, start: u64, end: u64, kind: LockType,
            pid: u32, waits: bool, reply: ReplyEmpty);
        flock(ino: INodeNo, handle: FileHandle, owner: LockOwner, kind: LockType, pid: u32, waits: bool,
            reply: ReplyEmpty);
        fsyncdir(ino: INodeNo, handle: FileHandle, data_only: bool, reply: ReplyEmpty);
        statfs(ino: INodeNo, reply: ReplyStatfs);
        setxattr(ino: INodeNo, name: &OsStr, value: &[u8], flags: XattrFlags, position: u32, kill: bool,
            reply: ReplyEmpty);
        listxattr(ino: INodeNo, size: u32, reply: ReplyXattr);
        removexattr(ino: INodeNo, name: &OsStr, reply: ReplyEmpty);
        fallocate(ino: INodeNo, handle: FileHandle, offset: u64, length: u64, mode: FallocateFlags,
            reply: ReplyEmpty);
    }
}
