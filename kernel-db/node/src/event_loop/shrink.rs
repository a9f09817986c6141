//! The event loop's part in shrinking and purging the log.

use std::sync::Arc;

use super::EventLoop;
use kernel_base::error::{Error, Result};
use kernel_host::process::fatal;
use kernel_host::tasks::spawn_blocking;
use kernel_storage::LogStore;

impl EventLoop {
    /// Bytes appended to the log since the node started.
    pub fn log_appended_bytes(&self) -> u64 {
        self.log.appended_bytes()
    }

    /// Bytes of log that this loop's replicas still need.
    fn live_log_bytes(&self) -> u64 {
        let groups = self.groups();
        let statuses = groups.keys().filter_map(|group| self.status(*group));
        statuses.map(|status| status.log_bytes).sum()
    }

    /// Runs `LogStore::shrink` on another thread.
    pub async fn shrink_log(&self) -> Result<()> {
        self.rewrite_log(|log, live_bytes| log.shrink(live_bytes))
            .await
    }

    /// Runs `LogStore::purge` on another thread.
    pub async fn purge_log(&self) -> Result<()> {
        self.rewrite_log(|log, live_bytes| log.purge(live_bytes))
            .await
    }

    /// True if the log store has an entry of `group` before `index`.
    pub fn log_holds_before(&self, group: u32, index: u64) -> Result<bool> {
        let (first, last, _) = self.log.load(group)?;
        Ok(first <= last && first < index)
    }

    async fn rewrite_log(&self, rewrite: fn(&dyn LogStore, u64) -> Result<()>) -> Result<()> {
        let others =
            self.ask_others(|other: std::rc::Rc<Self>| std::future::ready(other.live_log_bytes()));
        let live_bytes = others.await.into_iter().sum::<u64>() + self.live_log_bytes();
        let log = Arc::clone(&self.log);
        let work = spawn_blocking(move || rewrite(&*log, live_bytes));
        match work.await {
            Ok(result) => result,
            // The log engine panics when it cannot sync, and the log's contents are then unknown.
            Err(error) if error.is_panic() => fatal(&Error::new(
                sqlstate::IO_ERROR,
                format!("rewriting the log panicked: {error}"),
            )),
            Err(_) => Err(Error::retry(
                sqlstate::ADMIN_SHUTDOWN,
                "the node is stopping",
            )),
        }
    }
}
