//! The event loop goes on looking for work for a moment after it had some: who is looking need not
//! be woken, which takes longer than most requests.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::EventLoop;

/// A look that takes less has found no work.
const IDLE_LOOK_MAX: Duration = Duration::from_micros(5);

/// When the event loop last did something.
pub struct Activity {
    last: Cell<Instant>,
    began: Notify,
    /// The time of all looks that found no work.
    polled: Cell<Duration>,
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            last: Cell::new(Instant::now()),
            began: Notify::new(),
            polled: Cell::default(),
        }
    }
}

impl Activity {
    /// The time since its start in which this thread's runtime had work.
    pub fn busy_time(&self) -> Duration {
        let metrics = tokio::runtime::Handle::current().metrics();
        let awake = metrics.worker_total_busy_duration(0);
        awake.saturating_sub(self.polled.get())
    }

    pub fn note(&self) {
        self.last.set(Instant::now());
        self.began.notify_one();
    }
}

/// Keeps the runtime looking at its sockets until `time` after each activity. A task that yields is not waited for: the
/// runtime looks, and comes back.
pub async fn keep_looking(event_loop: Rc<EventLoop>, time: Duration) {
    let activity = event_loop.activity();
    loop {
        activity.began.notified().await;
        // Several nodes may share one machine, and one that polls would delay the others.
        let alone = event_loop.placement().topology().nodes.len() == 1;
        let permit = alone
            .then(|| event_loop.loops().pollers.try_acquire().ok())
            .flatten();
        if permit.is_none() {
            continue;
        }
        let mut now = Instant::now();
        while now - activity.last.get() < time {
            tokio::task::yield_now().await;
            let before = std::mem::replace(&mut now, Instant::now());
            if now - before < IDLE_LOOK_MAX {
                activity.polled.update(|polled| polled + (now - before));
            }
        }
    }
}
