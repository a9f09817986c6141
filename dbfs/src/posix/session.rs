//! A client's row in `fs.mount`. `sql/mounts.sql` describes the protocol.

use std::collections::HashMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use dbos_client::{Error, Params, Result, field, first_field};
use tokio::task::JoinHandle;

use super::{Inode, Volume, call_text, end_idle_claims, fresh_number};

const HEARTBEAT: Duration = Duration::from_secs(1);
/// A session looks for the claims of dead writers once in so many heartbeats.
const HEARTBEATS_PER_CLAIM_SWEEP: u64 = 30;
/// After this much silence other mounts expire a session, so waiting longer would gain nothing.
const LEAVE_WAIT: Duration = Duration::from_secs(10);

/// Keeps a client's open files and locks alive, and deletes the tree's detached inodes.
pub struct Session {
    state: Arc<State>,
    tasks: [JoinHandle<()>; 2],
}

struct State {
    volume: Volume,
    description: String,
    mount: AtomicI64,
    /// The last epoch that a heartbeat has confirmed, or is about to.
    confirmed: AtomicI64,
    /// How many handles each inode has.
    open: Mutex<HashMap<i64, usize>>,
}

/// While a handle exists, its inode survives the loss of its last name.
pub struct Handle {
    state: Arc<State>,
    inode: i64,
}

impl Session {
    /// `description` tells a reader of `fs.mount` who the client is.
    pub async fn join(volume: Volume, description: String) -> Result<Self> {
        Self::join_as(volume, fresh_number(), description).await
    }

    /// As [`Session::join`], under the id `mount`, which must be a [`fresh_number`].
    pub async fn join_as(volume: Volume, mount: i64, description: String) -> Result<Self> {
        let state = Arc::new(State {
            volume,
            description,
            mount: AtomicI64::new(0),
            confirmed: AtomicI64::new(0),
            open: Mutex::default(),
        });
        let epoch = state.join(mount).await?;
        let tasks = [
            tokio::spawn(state.clone().beat(epoch)),
            tokio::spawn(state.clone().collect()),
        ];
        Ok(Self { state, tasks })
    }

    /// The id in `fs.mount`. It changes if the session expires and joins again.
    pub fn mount(&self) -> i64 {
        self.state.mount.load(Ordering::SeqCst)
    }

    /// Holds an inode. The caller must afterwards create it, or read it and ask
    /// [`Session::protects`].
    pub fn hold(&self, inode: i64) -> Handle {
        *self.state.open().entry(inode).or_default() += 1;
        let state = self.state.clone();
        Handle { state, inode }
    }

    /// True if a handle for the inode exists.
    pub fn holds(&self, inode: i64) -> bool {
        self.state.open().contains_key(&inode)
    }

    /// True if a new handle keeps this inode alive. That is not so if the inode was detached before
    /// a heartbeat that has reported it as closed.
    pub fn protects(&self, inode: &Inode) -> bool {
        let epoch = inode
            .name
            .get(..19)
            .and_then(|digits| digits.parse::<i64>().ok());
        inode.parent != "~" || epoch >= Some(self.state.confirmed.load(Ordering::SeqCst))
    }

    /// Releases the session's files and locks, and deletes what nobody else holds.
    pub async fn leave(&self) -> Result<()> {
        self.tasks.iter().for_each(JoinHandle::abort);
        let volume = &self.state.volume;
        let args: Params<'_> = &[&self.mount()];
        let left = tokio::time::timeout(LEAVE_WAIT, volume.call("leave_mount", args)).await;
        left.map_err(|_| {
            Error::environment("the database does not answer, so the mount's locks expire later")
        })??;
        volume.collect_detached().await
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        let mut open = self.state.open();
        match open.get_mut(&self.inode) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.remove(&self.inode)),
        }
    }
}

impl State {
    fn open(&self) -> MutexGuard<'_, HashMap<i64, usize>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers under a fresh id, and returns the epoch.
    async fn join(&self, mount: i64) -> Result<i64> {
        let rows = self
            .volume
            .call("join_mount", &[&mount, &self.description])
            .await?;
        self.volume.call("fence_mount", &[&mount]).await?;
        self.mount.store(mount, Ordering::SeqCst);
        first_field(&rows)
    }

    async fn beat(self: Arc<Self>, mut epoch: i64) {
        loop {
            match self.heartbeat(epoch).await {
                Ok(next) => epoch = next,
                Err(error) => tracing::warn!(%error, "a heartbeat failed"),
            }
            tokio::time::sleep(HEARTBEAT).await;
        }
    }

    async fn heartbeat(&self, epoch: i64) -> Result<i64> {
        self.confirmed.store(epoch, Ordering::SeqCst);
        let open: Vec<i64> = self.open().keys().copied().collect();
        let mount = self.mount.load(Ordering::SeqCst);
        let args: Params<'_> = &[&mount, &epoch, &open];
        let (sql, params) = (call_text("heartbeat", 3), self.volume.with_owner(args));
        // On a shared connection, the heartbeat would queue behind a change that waits for a lock.
        let rows = self.volume.send_alone(&sql, &params).await?;
        match first_field(&rows)? {
            Some(next) => Ok(next),
            None => {
                tracing::warn!("the mount has lost its locks, by a long silence or a rollback");
                self.join(fresh_number()).await
            }
        }
    }

    async fn collect(self: Arc<Self>) {
        for round in 1..=u64::MAX {
            tokio::time::sleep(HEARTBEAT).await;
            let collected = if round % HEARTBEATS_PER_CLAIM_SWEEP == 0 {
                self.volume.collect().await
            } else {
                self.volume.collect_detached().await
            };
            if let Err(error) = collected {
                tracing::warn!(%error, "deleted files could not be freed");
            }
        }
    }
}

impl Volume {
    /// True if a session may have files of the tree open.
    pub async fn is_mounted(&self) -> Result<bool> {
        let any = "SELECT 1 FROM fs.mount WHERE home = $1 AND user_name = $2 LIMIT 1";
        Ok(!self.query(any, &[]).await?.is_empty())
    }

    /// Deletes the detached inodes that no session holds, and the unrecorded blocks of dead writers.
    pub async fn collect(&self) -> Result<()> {
        self.collect_detached().await?;
        if self.is_read_only() {
            return Ok(());
        }
        end_idle_claims(&self.tree.client).await
    }

    async fn collect_detached(&self) -> Result<()> {
        let any =
            "SELECT 1 FROM directory WHERE home = $1 AND user_name = $2 AND parent = '~' LIMIT 1";
        if self.is_read_only() || self.query(any, &[]).await?.is_empty() {
            return Ok(());
        }
        loop {
            let rows = self.call("collect", &[]).await?;
            if rows.is_empty() {
                return Ok(());
            }
            for row in &rows {
                if !field::<bool>(row, 1)? {
                    continue;
                }
                match self.shrink(field(row, 0)?, 0, None).await {
                    // Another client has deleted it.
                    Err(error) if error.sqlstate() == Some(sqlstate::STALE_FILE_HANDLE) => {}
                    result => result?,
                }
            }
        }
    }
}
