//! The core goes on looking for work for a moment after it had some: who is looking need not be woken, which takes longer than
//! most requests.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::Core;

/// When the core last did something.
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
pub async fn keep_looking(core: Rc<Core>, time: Duration) {
    let activity = core.activity();
    loop {
        activity.began.notified().await;
        // Several nodes may share one machine, and one that polls would delay the others.
        let alone = core.placement().topology().nodes.len() == 1;
        let permit = alone
            .then(|| core.loops().pollers.try_acquire().ok())
            .flatten();
        while permit.is_some() && activity.last.get().elapsed() < time {
            tokio::task::yield_now().await;
        }
    }
}
