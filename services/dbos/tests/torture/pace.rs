//! How long the clients pause between their operations.
//!
//! Operations are most likely to go wrong when a fault begins or ends. A short run therefore keeps
//! the full pace only around those moments, which saves most of its processor time.

use std::time::{Duration, Instant};

use tokio::sync::watch;

/// Between two operations of one client: the load is there to be interrupted, not to be fast.
const PAUSE: Duration = Duration::from_millis(15);
/// What a slow client adds to that.
const SLOW_PAUSE: Duration = Duration::from_millis(400);
/// How long the clients keep the full pace after [`Pace::hurry`].
const BURST: Duration = Duration::from_millis(400);

/// The default is the full pace at all times.
#[derive(Default)]
pub struct Pace {
    slow_from: watch::Sender<Option<Instant>>,
}

impl Pace {
    pub fn slow_down_between_bursts(&self) {
        self.slow_from.send_replace(Some(Instant::now()));
    }

    /// Starts a burst, and returns when the clients are at work.
    pub async fn hurry(&self) {
        if self.slow_from.borrow().is_some() {
            self.slow_from.send_replace(Some(Instant::now() + BURST));
            tokio::time::sleep(BURST / 4).await;
        }
    }

    pub async fn pause(&self) {
        self.pause_at_least(PAUSE).await;
    }

    pub async fn pause_at_least(&self, shortest: Duration) {
        let mut slow_from = self.slow_from.subscribe();
        let is_slow = slow_from.borrow().is_some_and(|at| at <= Instant::now());
        if is_slow {
            let _ = tokio::time::timeout(SLOW_PAUSE, slow_from.changed()).await;
        }
        tokio::time::sleep(shortest).await;
    }
}
