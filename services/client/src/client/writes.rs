//! Lets periodic work pause while a cluster is not written to.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::Client;
use crate::cluster::ServerKind;

/// The work runs after this time in any case, for what becomes due by the clock alone.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// See [`Client::writes`].
#[derive(Debug)]
pub struct Writes {
    /// `None` on PostgreSQL, which does not report its writes.
    count: Option<watch::Receiver<u64>>,
    aftermath: Duration,
    written_at: Instant,
}

impl Client {
    /// For work that a write causes, at once or up to `aftermath` later. It costs no request of
    /// its own, and is about a second behind.
    pub fn writes(&self, aftermath: Duration) -> Writes {
        let is_kernel = self.kind() == ServerKind::KernelDb;
        Writes {
            count: is_kernel.then(|| self.inner.shared.cluster.writes()),
            aftermath,
            written_at: Instant::now(),
        }
    }
}

impl Writes {
    /// Returns at once if there was a write since the last call, or within the aftermath.
    /// Otherwise it waits for the next one.
    pub async fn wait(&mut self) {
        let Some(count) = &mut self.count else {
            return;
        };
        let is_written = count.has_changed().unwrap_or(true);
        if !is_written && self.written_at.elapsed() < self.aftermath {
            return;
        }
        let _ = tokio::time::timeout(PAUSE_MAX, count.changed()).await;
        self.written_at = Instant::now();
    }
}
