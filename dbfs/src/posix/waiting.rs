//! Statements that wait for a lock: keeping them out of the way of others, and repeating them.
//!
//! Responses on a connection come in order, so a statement that waits delays all that follow it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dbos_client::{Error, Params, Result, Row};
use tokio::sync::Semaphore;

use super::Volume;

/// The most changes that are in flight at once, each on a connection of its own.
const CONNECTIONS_MAX: usize = 64;
/// Any wait above zero gives a call its own connection.
pub(super) const OWN_CONNECTION: Duration = Duration::from_millis(1);
const PAUSE: Duration = Duration::from_millis(200);

/// See [`Volume::for_programs`].
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    connections: Arc<Semaphore>,
    limit: Duration,
}

impl Volume {
    /// The same tree for callers that are independent of each other, and that cannot retry. A change
    /// that waits delays no other. A statement that times out is repeated for up to `limit`.
    #[must_use]
    pub fn for_programs(mut self, limit: Duration) -> Self {
        let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        self.waiting = Some(Waiting { connections, limit });
        self
    }

    /// Runs a statement that may write.
    pub(super) async fn send(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        let Some(waiting) = &self.waiting else {
            return self.tree.at_home(sql, params).await;
        };
        let attempt = || async move {
            let _connection = waiting.connections.acquire().await;
            self.send_alone(sql, params).await
        };
        self.retrying(attempt).await
    }

    /// Runs a statement that may write on a connection that no other statement uses meanwhile.
    pub(super) async fn send_alone(&self, sql: &str, params: Params<'_>) -> Result<Vec<Row>> {
        self.tree.hook.before()?;
        let (client, home) = (&self.tree.client, self.tree.home);
        client.call_waiting(home, sql, params, OWN_CONNECTION).await
    }

    /// Repeats a statement that has timed out, and so has changed nothing.
    pub(super) async fn retrying<T, F>(&self, attempt: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        self.retrying_on(
            &[sqlstate::QUERY_CANCELED, sqlstate::LOCK_NOT_AVAILABLE],
            attempt,
        )
        .await
    }

    /// Repeats a statement that fails with one of `sqlstates`, if this volume is for programs.
    pub(super) async fn retrying_on<T, F>(
        &self,
        sqlstates: &[&str],
        attempt: impl Fn() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let start = Instant::now();
        let limit = self.waiting.as_ref().map_or(Duration::ZERO, |w| w.limit);
        let is_transient = |error: &Error| {
            !error.is_unknown()
                && error
                    .sqlstate()
                    .is_some_and(|code| sqlstates.contains(&code))
        };
        loop {
            // In a box: the callers' futures stay small.
            match Box::pin(attempt()).await {
                Err(error) if is_transient(&error) && start.elapsed() < limit => {}
                result => return result,
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
