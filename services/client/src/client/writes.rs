//! Lets periodic work pause while a cluster is not written to.

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout_at;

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
    /// When the aftermath of the last write ends, until the work has run after that.
    aftermath_end: Option<Instant>,
}

impl Client {
    /// For work that a write causes, at once or up to `aftermath` later. It costs no request of
    /// its own, and is at most a second behind.
    pub fn writes(&self, aftermath: Duration) -> Writes {
        let is_kernel = self.kind() == ServerKind::KernelDb;
        Writes {
            count: is_kernel.then(|| self.inner.shared.cluster.writes()),
            aftermath,
            aftermath_end: Some(Instant::now() + aftermath),
        }
    }
}

impl Writes {
    /// Returns at once if there was a write since the last call. Otherwise it waits for the next
    /// one, or for the end of the last one's aftermath.
    pub async fn wait(&mut self) {
        let Some(count) = &mut self.count else {
            return;
        };
        let end = self
            .aftermath_end
            .take()
            .unwrap_or_else(|| Instant::now() + PAUSE_MAX);
        if timeout_at(end.into(), count.changed()).await.is_ok() && !self.aftermath.is_zero() {
            self.aftermath_end = Some(Instant::now() + self.aftermath);
        }
    }
}
