//! When an attempt is given up: at the call's deadline, or when its node is silent.
//!
//! A slow attempt on a node that responds may still be running, so it is not repeated.

use std::future::pending;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use super::Lane;
use crate::connection::Connection;
use crate::error::{Class, Error};
use crate::pings::Pings;
use crate::retry::Failure;
use crate::wire::Wire;

/// What an attempt gets that starts right before the deadline: cut shorter, its outcome would be unknown for no reason.
const ATTEMPT_TIME_MIN: Duration = Duration::from_millis(500);

/// How far one attempt of a call has come.
pub(super) struct Attempt<W: Wire> {
    /// When the call's first attempt began.
    pub started: Instant,
    /// The request may be on the wire.
    pub sent: AtomicBool,
    connection: OnceLock<Arc<Connection<W>>>,
}

impl<W: Wire> Attempt<W> {
    pub fn new(started: Instant) -> Self {
        Self {
            started,
            sent: AtomicBool::new(false),
            connection: OnceLock::new(),
        }
    }

    pub fn uses(&self, connection: Arc<Connection<W>>) -> &Connection<W> {
        self.connection.get_or_init(|| connection)
    }

    fn give_up(&self) -> Failure {
        if let Some(connection) = self.connection.get() {
            connection.retire();
        }
        let message = format!("no answer in {} ms", self.started.elapsed().as_millis());
        let error = Error::new(Class::Unknown, message);
        if self.sent.load(Ordering::Relaxed) {
            Failure::Lost(error)
        } else {
            Failure::NotSent(error)
        }
    }
}

impl<W: Wire> Lane<W> {
    /// Runs `work`, which the server may hold for `wait`, until `attempt` must be given up.
    pub(super) async fn in_time<T>(
        &self,
        attempt: &Attempt<W>,
        wait: Duration,
        mut work: Pin<&mut impl Future<Output = Result<T, Failure>>>,
    ) -> Result<T, Failure> {
        let deadline = self.shared.deadline.saturating_add(wait);
        let left = deadline.saturating_sub(attempt.started.elapsed());
        let left = left.max(ATTEMPT_TIME_MIN);
        let pings = self.shared.pings.as_deref();
        let unwatched = pings.map_or(left, |p| p.interval().saturating_add(wait).min(left));
        if let Ok(result) = timeout(unwatched, work.as_mut()).await {
            return result;
        }
        if let Some(pings) = pings.filter(|_| unwatched < left) {
            // In a box: futures of calls stay small.
            let over = Box::pin(timeout(left - unwatched, self.until_silent(attempt, pings)));
            tokio::select! {
                biased;
                result = work => return result,
                _ = over => {}
            }
        }
        Err(attempt.give_up())
    }

    /// Begins one ping interval after the attempt's wait.
    async fn until_silent(&self, attempt: &Attempt<W>, pings: &Pings) {
        let rest = pings.timeout - pings.interval();
        if attempt.connection.get().is_none() {
            sleep(rest).await;
        }
        let Some(connection) = attempt.connection.get() else {
            return;
        };
        let make_way = async {
            sleep(rest).await;
            // Responses come in order, so new calls would wait for this one.
            connection.retire();
            pending::<()>().await;
        };
        tokio::select! {
            () = pings.until_silent(&self.shared.cluster, connection.endpoint()) => {}
            () = make_way => {}
        }
    }
}
