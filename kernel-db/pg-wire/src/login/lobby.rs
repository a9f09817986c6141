//! Bounds the connections of one port that have not proved who they are.
//!
//! The accepting loop also serves established connections, so handshakes have a rate limit. New
//! connections wait in the kernel's backlog meanwhile. A full lobby closes its oldest connection
//! after a grace period, so idle sockets cannot keep others out.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

const GRACE: Duration = Duration::from_secs(2);
/// At most 1,000 connections enter in a second.
const WINDOW: Duration = Duration::from_millis(10);
const WINDOW_ENTRIES_MAX: u32 = 10;

/// See the module's documentation.
pub struct Lobby {
    state: Mutex<State>,
    left: Notify,
}

struct State {
    /// In the order of arrival.
    waiting: BTreeMap<u64, (Instant, CancellationToken)>,
    entered: u64,
    /// The end of the current window, and its entries.
    window: (Instant, u32),
}

/// One connection's place in a [`Lobby`].
pub struct Guest {
    lobby: Arc<Lobby>,
    id: u64,
    evicted: CancellationToken,
}

impl Lobby {
    pub const GUESTS_MAX: usize = 256;

    pub fn new() -> Arc<Self> {
        let state = Mutex::new(State {
            waiting: BTreeMap::new(),
            entered: 0,
            window: (Instant::now(), 0),
        });
        let left = Notify::new();
        Arc::new(Self { state, left })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when one more connection may enter. Cancel-safe.
    pub async fn wait_for_room(&self) {
        let window = self.state().window;
        if let (end, WINDOW_ENTRIES_MAX..) = window {
            sleep_until(end).await;
        }
        while let Some(since) = self.oldest_if_full() {
            let left = timeout_at(since + GRACE, self.left.notified()).await;
            if left.is_err()
                && self.oldest_if_full().is_some()
                && let Some((_, (_, evicted))) = self.state().waiting.pop_first()
            {
                evicted.cancel();
            }
        }
    }

    fn oldest_if_full(&self) -> Option<Instant> {
        let waiting = &self.state().waiting;
        let (since, _) = waiting.values().next()?;
        (waiting.len() >= Self::GUESTS_MAX).then_some(*since)
    }

    /// Call [`Self::wait_for_room`] first.
    pub fn enter(self: &Arc<Self>) -> Guest {
        let now = Instant::now();
        let mut state = self.state();
        state.window = match state.window {
            (end, entries) if now < end => (end, entries + 1),
            _ => (now + WINDOW, 1),
        };
        state.entered += 1;
        let (id, evicted) = (state.entered, CancellationToken::new());
        state.waiting.insert(id, (now, evicted.clone()));
        let lobby = Arc::clone(self);
        Guest { lobby, id, evicted }
    }
}

impl Guest {
    /// Runs `login` and leaves the lobby. `None` if it took longer than `limit`, or was evicted.
    pub async fn run<T>(self, limit: Duration, login: impl Future<Output = T>) -> Option<T> {
        let limited = timeout(limit, login);
        self.evicted.run_until_cancelled(limited).await?.ok()
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        self.lobby.state().waiting.remove(&self.id);
        self.lobby.left.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn entries_are_paced_and_a_full_lobby_evicts_only_its_oldest_guest() {
        let (lobby, started) = (Lobby::new(), Instant::now());
        let mut guests = Vec::new();
        for _ in 0..Lobby::GUESTS_MAX {
            lobby.wait_for_room().await;
            guests.push(lobby.enter());
        }
        assert!(started.elapsed() >= 25 * WINDOW);
        lobby.wait_for_room().await;
        assert!(started.elapsed() >= GRACE);
        let forever = Duration::from_secs(3600);
        let idle = std::future::pending::<()>();
        assert_eq!(guests.remove(0).run(forever, idle).await, None);
        assert_eq!(guests.remove(0).run(forever, async { 7 }).await, Some(7));
        assert_eq!(lobby.state().waiting.len(), Lobby::GUESTS_MAX - 2);
    }
}
