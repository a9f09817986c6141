//! Mounts a user's tree through FUSE. docs/reference/files.md states the guarantees.
//!
//! This process holds names and attributes under leases (`leased`), so an answer is never stale.
//! Linux may cache an answer for the rest of its lease (`promises`). File content is cached here, and
//! that of files at rest in Linux too (`page_cache`).
//!
//! Writes are buffered here, and not in Linux's write-back cache, which would ignore a size that
//! another mount has changed. A kill -9 loses only the buffers, and the batch of `write_back`.

// A request's future nests the client's futures many levels deep.
#![recursion_limit = "256"]

mod acl;
mod attributes;
mod buffer;
mod cache;
mod callers;
mod create;
mod delegation;
mod directory;
mod errno;
mod file;
mod here_first;
mod killable;
mod leased;
mod listings;
mod lockers;
mod locks;
mod mountpoint;
mod names;
mod neighbours;
mod observed;
mod operations;
mod page_cache;
mod promises;
mod quota;
mod read;
mod read_ahead;
mod reply;
mod shortcut;
mod sizes;
mod stale;
mod state;
mod storing;
mod stream;
mod unserved;
mod write;
mod write_back;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::time::Duration;

use dbfs::posix::{Inode, Session, Volume};
use futures::FutureExt;
use tokio::task::{JoinHandle, JoinSet, spawn_blocking};

pub use mountpoint::unmount;
pub use observed::{Observed, Use};
use state::State;
pub use unserved::Unserved;

/// How often buffered writes are sent without a close or an fsync.
const FLUSH: Duration = Duration::from_secs(1);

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
    tasks: JoinSet<()>,
}

/// How a tree is mounted.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Lets other Unix users in.
    pub allow_other: bool,
    /// Linux refuses changes. The mount still takes locks and keeps files open, if its volume may write.
    pub read_only: bool,
    /// Collects new files and directories. They are durable after an fsync, or a moment later.
    pub write_back: bool,
    /// All files appear to have this user and group, and new ones are stored without.
    pub owner: Option<(u32, u32)>,
    /// Keeps the paths for [`Mount::observed`].
    pub observes: bool,
    /// Lets a sandbox show a job's files at the same path.
    pub label: Option<dbos_client::MountLabel>,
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
        let top = volume.root().await.map_err(io::Error::other)?;
        let options = Options {
            allow_other,
            ..Options::default()
        };
        Self::start_at(volume, &top, id, directory, options).await
    }

    /// As [`Mount::start`], for the part of the tree below the directory `top`.
    pub async fn start_at(
        volume: Volume,
        top: &Inode,
        id: i64,
        directory: &Path,
        options: Options,
    ) -> io::Result<Self> {
        let path = mountpoint::prepare(directory)?;
        let is_read_only = options.read_only || volume.is_read_only();
        let config = unserved::config(is_read_only, options.allow_other, options.label.as_ref());
        let state = join(volume, top, id, &path, options).await?;
        let has_local_locks = state.session.is_none();
        match Unserved::new(path, config, has_local_locks).await {
            Ok(unserved) => Ok(unserved.serve(state)),
            Err(error) => {
                let _ = state.leave().await;
                Err(error)
            }
        }
    }

    /// The absolute path of the mount point.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn observed(&self) -> Option<Observed> {
        self.state.observed.clone()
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
        self.state.store_batch().await;
        let stored = stored && !self.state.has_lost_entries();
        self.tasks.abort_all();
        // If this fails, the leases end by themselves.
        let rows = self.state.volume.tree().client().evict_all();
        let _ =
            tokio::time::timeout(FLUSH, futures::future::join(self.state.close_all(), rows)).await;
        self.state.leave().await.map_err(io::Error::other)?;
        match stored {
            true => ended,
            false => Err(io::Error::other("buffered writes could not be stored")),
        }
    }
}

/// Registers the mount in the database, and returns its state.
async fn join(
    volume: Volume,
    top: &Inode,
    id: i64,
    path: &Path,
    options: Options,
) -> io::Result<Arc<State>> {
    let volume = volume.for_programs(PATIENCE);
    let description = format!("process {} at {}", std::process::id(), path.display());
    let session = if volume.is_read_only() {
        None
    } else {
        match Session::join_as(volume.clone(), id, description).await {
            // The role or the database allows no write.
            Err(error)
                if options.read_only
                    && error.sqlstate() == Some(sqlstate::READ_ONLY_SQL_TRANSACTION) =>
            {
                None
            }
            joined => Some(joined.map_err(io::Error::other)?),
        }
    };
    let records_reads = volume.records_reads().await.map_err(io::Error::other)?;
    let (recalls, recalled) = hook();
    // Without the hook, a lease would be given back while it is in use.
    let leases = volume
        .range_leases()
        .filter(|_| volume.before_giving_back(recalls));
    let state = State::new((volume, leases), session, top, options, records_reads);
    let _ = recalled.set(Arc::downgrade(&state));
    Ok(state)
}

/// The hook for recalls, and the place for the state that it tells.
fn hook() -> (dbos_client::RecallHook, Arc<OnceLock<Weak<State>>>) {
    let place = Arc::<OnceLock<Weak<State>>>::default();
    let told = place.clone();
    let hook = move |lease| {
        let state = told.get().and_then(Weak::upgrade);
        let recall = async move {
            if let Some(state) = state {
                state.recall(lease).await;
                state.recalled.notify_one();
            }
        };
        recall.boxed()
    };
    (Box::new(hook), place)
}

fn start_tasks(state: &Arc<State>) -> JoinSet<()> {
    let (mut tasks, flushed, leased) = (JoinSet::new(), state.clone(), state.clone());
    tasks.spawn(state.clone().store_batches());
    tasks.spawn(state.clone().follow_written_files());
    tasks.spawn(async move {
        loop {
            tokio::time::sleep(FLUSH).await;
            flushed.report_lockers();
            flushed.start_flushing();
            flushed.end_idle_claims();
            flushed.promises.sweep();
            flushed.callers.sweep();
            flushed.delegations.sweep();
            lock(&flushed.listings).sweep();
        }
    });
    tasks.spawn(async move {
        loop {
            tokio::time::sleep(leased::RENEWAL).await;
            leased.renew_leases().await;
        }
    });
    tasks
}

/// No code panics while it holds one of the mount's mutexes.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
