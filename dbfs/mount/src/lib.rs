//! Mounts a user's tree through FUSE. docs/reference/files.md states the guarantees.
//!
//! Linux caches no names or attributes of a mount. It asks this process, which answers from rows
//! that it holds under read leases, so an answer is never stale. Most file content is cached here
//! too; the module `page_cache` explains why.
//!
//! Writes are buffered here, and not in Linux's write-back cache, which would ignore a size that
//! another mount has changed. The buffers are the only state that a kill -9 loses.

// A request's future nests the client's futures many levels deep.
#![recursion_limit = "256"]

mod attributes;
mod buffer;
mod cache;
mod directory;
mod errno;
mod file;
mod killable;
mod locks;
mod mountpoint;
mod operations;
mod page_cache;
mod quota;
mod read;
mod read_ahead;
mod reply;
mod shortcut;
mod state;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dbfs::posix::{Session, Volume};
use fuser::{Config, MountOption, SessionACL};
use tokio::task::{JoinHandle, spawn_blocking};

pub use mountpoint::unmount;
use state::State;

/// How often buffered writes are sent without a close or an fsync.
const WRITE_BACK: Duration = Duration::from_secs(1);

/// How long a request waits for a leader or for a lock.
const PATIENCE: Duration = Duration::from_secs(300);

/// The client options that suit a mount: a cache under leases, and a deadline that outlasts a failover.
pub fn client_options() -> dbos_client::Options {
    dbos_client::Options {
        application_name: "dbos fs mount".into(),
        cache_bytes: 32 << 20,
        deadline: PATIENCE,
        // More than a mount's reads can fill, so that a heartbeat never waits for a permit.
        in_flight: 1 << 16,
        ..Default::default()
    }
}

/// A mounted tree. The Tokio runtime that started it serves its requests.
pub struct Mount {
    state: Arc<State>,
    path: PathBuf,
    requests: JoinHandle<io::Result<()>>,
    write_back: JoinHandle<()>,
}

impl Mount {
    /// Returns when programs can use `directory`. `allow_other` lets other Unix users in. `id` is
    /// the one that the volume's client got from [`dbos_client::Target::for_mount`].
    pub async fn start(
        volume: Volume,
        id: i64,
        directory: &Path,
        allow_other: bool,
    ) -> io::Result<Self> {
        let path = mountpoint::prepare(directory)?;
        let volume = volume.for_programs(PATIENCE);
        let config = config(&volume, allow_other);
        let description = format!("process {} at {}", std::process::id(), path.display());
        let session = match volume.is_read_only() {
            true => None,
            false => Some(
                Session::join_as(volume.clone(), id, description)
                    .await
                    .map_err(io::Error::other)?,
            ),
        };
        let state = Arc::new(State::new(volume, session));
        let adapter = shortcut::Shortcut::new(state.clone());
        let at = path.clone();
        let fuse = match spawn_blocking(move || fuser::Session::new(adapter, at, &config)).await? {
            Ok(fuse) => fuse,
            Err(error) => {
                let _ = state.leave().await;
                return Err(mountpoint::explain(error));
            }
        };
        let _ = state.page_cache.notifier.set(fuse.notifier());
        let flushed = state.clone();
        let write_back = tokio::spawn(async move {
            loop {
                tokio::time::sleep(WRITE_BACK).await;
                flushed.write_back();
            }
        });
        Ok(Self {
            state,
            path,
            requests: spawn_blocking(|| fuse.run()),
            write_back,
        })
    }

    /// The absolute path of the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Serves until the directory is unmounted or `stop` completes. Then stores the buffered writes
    /// and releases the mount's locks.
    pub async fn serve(mut self, stop: impl Future<Output = ()>) -> io::Result<()> {
        let ended = tokio::select! {
            ended = &mut self.requests => ended?,
            () = stop => {
                let path = self.path.clone();
                spawn_blocking(move || mountpoint::detach(&path, true)).await?
            }
        };
        let stored = self.state.flush_all().await;
        self.write_back.abort();
        self.state.leave().await.map_err(io::Error::other)?;
        match stored {
            true => ended,
            false => Err(io::Error::other("buffered writes could not be stored")),
        }
    }
}

fn config(volume: &Volume, allow_other: bool) -> Config {
    let mut config = Config::default();
    config.mount_options = vec![
        MountOption::FSName(mountpoint::SOURCE.into()),
        MountOption::Subtype(mountpoint::SOURCE.into()),
        MountOption::DefaultPermissions,
        MountOption::NoAtime,
    ];
    config
        .mount_options
        .extend(volume.is_read_only().then_some(MountOption::RO));
    if allow_other {
        config.acl = SessionACL::All;
    }
    config
}

/// No code panics while it holds one of the mount's mutexes.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
