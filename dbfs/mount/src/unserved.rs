//! A directory that is mounted before the mount has a connection to the database.
//!
//! Linux queues the requests of programs until the mount reads them. So a mount can wait for its first
//! request, and one that no program uses costs the database nothing.

use std::io;
use std::ops::Deref;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use dbfs::posix::{Inode, Volume};
use dbos_client::MountLabel;
use fuser::{Config, InitFlags, KernelConfig, MountOption, SessionACL};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::shortcut::Shortcut;
use crate::state::State;
use crate::{Mount, Options, join, mountpoint, start_tasks};

/// What the handlers of requests learn after they are created.
#[derive(Default)]
struct Late {
    has_local_locks: bool,
    capabilities: OnceLock<InitFlags>,
    state: OnceLock<Arc<State>>,
}

/// The mount's state. It exists before the first request is read.
pub(crate) struct LateState(Arc<Late>);

impl Deref for LateState {
    type Target = Arc<State>;

    fn deref(&self) -> &Self::Target {
        self.0.state.wait()
    }
}

impl LateState {
    /// This type is not `Clone`, so that `clone` reaches the state itself.
    pub fn share(&self) -> Self {
        Self(Arc::clone(&self.0))
    }

    /// Agrees on the capabilities with Linux. This needs no state.
    pub fn negotiate(&self, config: &mut KernelConfig) -> io::Result<()> {
        let mut wanted = InitFlags::FUSE_AUTO_INVAL_DATA | InitFlags::FUSE_PARALLEL_DIROPS;
        wanted |= InitFlags::FUSE_DO_READDIRPLUS;
        // A default access control list takes the place of the umask.
        wanted |= InitFlags::FUSE_POSIX_ACL | InitFlags::FUSE_DONT_MASK;
        // Linux keeps the locks of a mount that may not store them.
        if !self.0.has_local_locks {
            wanted |= InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS;
        }
        let lacking = |flags| io::Error::other(format!("this kernel's FUSE lacks {flags:?}"));
        config.add_capabilities(wanted).map_err(lacking)?;
        // The pieces of a large direct write must come in order, and an ACL without further flags.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO | InitFlags::FUSE_SETXATTR_EXT);
        for optional in [
            InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP,
            InitFlags::FUSE_HAS_EXPIRE_ONLY,
        ] {
            wanted.set(optional, config.add_capabilities(optional).is_ok());
        }
        let _ = self.0.capabilities.set(wanted);
        // An error leaves the kernel's own bound in force.
        let _ = config.set_max_write(1 << 20);
        Ok(())
    }
}

/// A mounted directory whose requests wait. Dropping it unmounts the directory.
pub struct Unserved {
    fuse: fuser::Session<Shortcut>,
    path: PathBuf,
    late: Arc<Late>,
}

impl Unserved {
    /// Mounts `directory` for reading and writing. `allow_other` lets other Unix users in.
    pub async fn mount(directory: &Path, allow_other: bool) -> io::Result<Self> {
        Self::new(
            mountpoint::prepare(directory)?,
            config(false, allow_other, None),
            false,
        )
        .await
    }

    pub(crate) async fn new(
        path: PathBuf,
        config: Config,
        has_local_locks: bool,
    ) -> io::Result<Self> {
        let late = Arc::new(Late {
            has_local_locks,
            ..Late::default()
        });
        let adapter = Shortcut::new(LateState(Arc::clone(&late)));
        let at = path.clone();
        let fuse = spawn_blocking(move || fuser::Session::new(adapter, at, &config)).await?;
        let fuse = fuse.map_err(mountpoint::explain)?;
        Ok(Self { fuse, path, late })
    }

    /// The absolute path of the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Completes when a request waits, or when the directory has been unmounted.
    pub async fn first_request(&self) -> io::Result<()> {
        let device = self.fuse.as_fd().try_clone_to_owned()?;
        let (sender, polled) = oneshot::channel();
        // The runtime's shutdown would wait for a blocking task.
        std::thread::Builder::new().spawn(move || {
            let mut fds = [PollFd::new(&device, PollFlags::IN)];
            let _ = sender.send(retry_on_intr(|| poll(&mut fds, None)));
        })?;
        polled.await.map_err(io::Error::other)??;
        Ok(())
    }

    /// Unmounts the directory, even if programs use it.
    pub async fn end(self) -> io::Result<()> {
        spawn_blocking(move || {
            let detached = mountpoint::detach(&self.path, true);
            drop(self);
            detached
        })
        .await?
    }

    /// As [`Mount::start_at`].
    pub async fn start(
        self,
        volume: Volume,
        top: &Inode,
        id: i64,
        options: Options,
    ) -> io::Result<Mount> {
        match join(volume, top, id, &self.path, options).await {
            Ok(state) => Ok(self.serve(state)),
            Err(error) => self.end().await.and(Err(error)),
        }
    }

    pub(crate) fn serve(self, state: Arc<State>) -> Mount {
        let Self { fuse, path, late } = self;
        let has = |flag| {
            late.capabilities
                .get()
                .is_some_and(|all| all.contains(flag))
        };
        let can_map = has(InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP);
        state
            .page_cache
            .maps_direct_files
            .store(can_map, Ordering::Relaxed);
        let can_expire = has(InitFlags::FUSE_HAS_EXPIRE_ONLY);
        state
            .promises
            .can_expire
            .store(can_expire, Ordering::Relaxed);
        let _ = state.page_cache.notifier.set(fuse.notifier());
        let _ = state.promises.notifier.set(fuse.notifier());
        let _ = late.state.set(Arc::clone(&state));
        Mount {
            tasks: start_tasks(&state),
            state,
            path,
            requests: spawn_blocking(|| fuse.run()),
        }
    }
}

pub(crate) fn config(is_read_only: bool, allow_other: bool, label: Option<&MountLabel>) -> Config {
    let subtype = label.and_then(MountLabel::subtype);
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(mountpoint::SOURCE.into()),
        MountOption::Subtype(subtype.unwrap_or_else(|| mountpoint::SOURCE.into())),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
    ];
    config
        .mount_options
        .extend(is_read_only.then_some(MountOption::RO));
    if allow_other {
        config.acl = SessionACL::All;
    }
    config
}
