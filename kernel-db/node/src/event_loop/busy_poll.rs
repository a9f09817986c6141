//! The event loop goes on looking for work for a moment after it had some: who is looking need not
//! be woken, which takes longer than most requests.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::EventLoop;

/// When the event loop last did something.
pub struct Activity {
    last: Cell<Instant>,
    began: Notify,
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            last: Cell::new(Instant::now()),
            began: Notify::new(),
        }
    }
}

impl Activity {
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
        while permit.is_some() && activity.last.get().elapsed() < time {
            tokio::task::yield_now().await;
        }
    }
}
