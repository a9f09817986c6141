//! How the lanes of a brief client save connections and round trips.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio_postgres::Row;

use super::{Attempt, Lane, Session, forget_if_stale};
use crate::client::Call;
use crate::connection::{Connection, Params, Prepared, lock};
use crate::error::Result;
use crate::retry::{Failure, Repeatable};
use crate::wire::{Library, Wire};

impl<W: Wire> Lane<W> {
    /// A brief client prepares a statement only for its second run.
    pub(super) fn unprepared(
        &self,
        connection: &Connection<W>,
        sql: &str,
        params: Params<'_>,
    ) -> Option<Arc<Prepared<W>>> {
        if !self.shared.is_brief {
            return None;
        }
        connection.unprepared(sql, params)
    }
}

impl Lane {
    /// For a new lane without a session, and a connection without one.
    pub fn adopt(&self, connection: Connection) {
        *lock(&self.connection) = Some(Arc::new(connection));
    }

    /// Takes the connection of `other` with its session, unless a call is using them. `other` gets
    /// this lane's session, and connects again when it must. This lane must be new.
    pub fn take_over(&self, other: &Self) {
        // A call clones the session and the connection under these locks.
        let sessions = self.session.as_ref().zip(other.session.as_ref());
        let mut sessions = sessions.map(|(own, other)| (lock(own), lock(other)));
        if let Some((_, other)) = &sessions
            && Arc::strong_count(other) > 1
        {
            return;
        }
        let is_idle = |connection: &mut Arc<Connection>| Arc::strong_count(connection) == 1;
        let Some(connection) = lock(&other.connection).take_if(is_idle) else {
            return;
        };
        if let Some((own, other)) = &mut sessions {
            std::mem::swap(&mut **own, &mut **other);
        }
        *lock(&self.connection) = Some(connection);
    }

    /// Sends statements that write nothing in one write. The first may wait in the server, and the
    /// others run after it. A failure of one repeats them all, so the order always holds.
    ///
    /// For a brief client's lane with a session, which nobody else uses meanwhile.
    pub async fn read_in_order(&self, reads: &[Call<'_>], wait: Duration) -> Result<Vec<Vec<Row>>> {
        let started = Instant::now();
        let mut attempts = self.attempts(Repeatable::Yes, wait);
        loop {
            let attempt = Attempt::new(started);
            let sent = pin!(self.attempt_in_order(reads, &attempt));
            match self.in_time(&attempt, wait, sent).await {
                Ok(results) => return Ok(results),
                Err(failure) => self.wait_after(failure, &mut attempts, started).await?,
            }
        }
    }

    async fn attempt_in_order(
        &self,
        reads: &[Call<'_>],
        attempt: &Attempt<Library>,
    ) -> Result<Vec<Vec<Row>>, Failure> {
        let session = self.current_session();
        let connection = attempt.uses(self.connection(session.as_ref()).await?);
        // Whatever may take time comes first, so that no statement overtakes another.
        let mut ready = Vec::new();
        for read in reads {
            let statement = match self.unprepared(connection, read.sql, read.params) {
                Some(statement) => statement,
                None => connection.prepare(read.sql).await?,
            };
            let ticket = match &session {
                Some(session) if !statement.is_uncounted() => {
                    Some(Session::ticket(Arc::clone(session)).await)
                }
                _ => None,
            };
            ready.push((read, statement, ticket));
        }
        let mut sent = Vec::new();
        for (read, statement, ticket) in ready {
            sent.push(async move {
                let params = read.params;
                let rows = match ticket {
                    Some(mut ticket) => {
                        self.call(&mut ticket, connection, &statement, params, attempt)
                            .await
                    }
                    None => connection.query(&statement, params, &attempt.sent).await,
                };
                rows.inspect_err(|failure| forget_if_stale(connection, read.sql, failure))
            });
        }
        join_all(sent).await.into_iter().collect()
    }
}
