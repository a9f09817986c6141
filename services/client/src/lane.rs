//! A lane: an ordered way to one place, and the session that goes with it.
//!
//! Calls of a lane share one connection at a time, on which they are pipelined. On a kernel cluster there is at least one
//! lane per partition, because a connection that alternates between partitions makes the server wait for one before the
//! other. When the leader moves or the connection is lost, the lane connects to where the leader is now under the same
//! session, so that calls of unknown outcome are asked for again by their numbers (I11). A connection left behind by a move
//! serves what it has in flight.
//!
//! A server forgets the sessions that are unused for longest. A call that is the first to find that out takes a new session;
//! one that was sent before under the old session is of unknown outcome.

mod attempt;
mod brief;
mod held;
mod pair;

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use self::attempt::Attempt;
pub use self::held::Held;
use crate::cluster::{Cluster, Place};
use crate::connection::{Connection, Params, Prepared, SessionStart, lock};
use crate::error::{Class, Error, Result};
use crate::numbers::Numbers;
use crate::pings::Pings;
use crate::retry::{Attempts, Failure, Next, Repeatable, is_about_session};
use crate::wire::{Library, Wire};

/// After this time a schema change may have moved a call's statement, and the node may have
/// forgotten that change. The node's own bound is twice as long.
const LATE_RETRY: Duration = Duration::from_secs(30);

/// What all lanes of a client share.
pub struct Shared {
    pub cluster: Arc<Cluster>,
    /// See [`Client::for_job`](crate::Client::for_job).
    pub job: Option<crate::attribution::Job>,
    /// See [`Client::connect_briefly`](crate::Client::connect_briefly).
    pub is_brief: bool,
    /// From the first attempt to the last.
    pub deadline: Duration,
    /// None if there is no other node to try.
    pub pings: Option<Arc<Pings>>,
    pub retries: AtomicU64,
    pub connects: AtomicU64,
}

pub struct Lane<W: Wire = Library> {
    shared: Arc<Shared>,
    place: Place,
    /// The session of new calls.
    session: Option<Mutex<Arc<Session>>>,
    repeatable: Repeatable,
    connection: Mutex<Option<Arc<Connection<W>>>>,
    connecting: tokio::sync::Mutex<usize>,
}

struct Session {
    id: u128,
    numbers: Mutex<Numbers>,
    room: Notify,
}

/// A number held by a call from its first attempt until its outcome is known.
struct Ticket {
    session: Arc<Session>,
    number: u64,
    /// The request may have reached a server under this number.
    used: bool,
}

impl<W: Wire> Lane<W> {
    /// For calls on a cluster: numbered in a session of its own.
    pub fn with_session(shared: Arc<Shared>, place: Place) -> Self {
        Self::new(
            shared,
            place,
            Some(Mutex::new(Session::new())),
            Repeatable::Yes,
        )
    }

    /// As `with_session`, and continues a session that a standing call has used.
    pub fn resuming(shared: Arc<Shared>, place: Place, start: SessionStart) -> Self {
        let session = Arc::new(Session {
            id: start.id,
            numbers: Mutex::new(Numbers::starting_at(start.next)),
            room: Notify::new(),
        });
        Self::new(shared, place, Some(Mutex::new(session)), Repeatable::Yes)
    }

    /// The connection of the lane's next call.
    pub async fn open(&self) -> Result<Arc<Connection<W>>, Failure> {
        self.connection(self.current_session().as_ref()).await
    }

    /// Without numbers: for reads and idempotent scripts (`Repeatable::Yes`), or calls on a plain PostgreSQL.
    pub fn without_session(shared: Arc<Shared>, place: Place, repeatable: Repeatable) -> Self {
        Self::new(shared, place, None, repeatable)
    }

    fn new(
        shared: Arc<Shared>,
        place: Place,
        session: Option<Mutex<Arc<Session>>>,
        repeatable: Repeatable,
    ) -> Self {
        Self {
            shared,
            place,
            session,
            repeatable,
            connection: Mutex::default(),
            connecting: tokio::sync::Mutex::default(),
        }
    }

    /// Closes the lane's connection, which ends a wait in the server.
    pub fn hang_up(&self) {
        if let Some(connection) = lock(&self.connection).take() {
            connection.hang_up();
        }
    }

    /// Runs one prepared statement to its end, retries included.
    pub async fn query(
        &self,
        sql: &str,
        params: Params<'_>,
        repeatable: Repeatable,
    ) -> Result<W::Rows> {
        self.query_waiting(sql, params, repeatable, Duration::ZERO)
            .await
    }

    /// As `query`, of a statement that the server may hold for `wait`.
    pub async fn query_waiting(
        &self,
        sql: &str,
        params: Params<'_>,
        repeatable: Repeatable,
        wait: Duration,
    ) -> Result<W::Rows> {
        let attempts = self.attempts(repeatable, wait);
        (self.query_from(sql, params, wait, None, attempts, Instant::now())).await
    }

    fn attempts(&self, repeatable: Repeatable, wait: Duration) -> Attempts {
        let deadline = self.shared.deadline.saturating_add(wait);
        Attempts::new(self.repeatable.or(repeatable), deadline)
    }

    /// The remaining attempts of a call, which may have a ticket already.
    async fn query_from(
        &self,
        sql: &str,
        params: Params<'_>,
        wait: Duration,
        mut ticket: Option<Ticket>,
        mut attempts: Attempts,
        started: Instant,
    ) -> Result<W::Rows> {
        loop {
            let attempt = Attempt::new(started);
            let result = {
                // It stays where it is: moving it copies more than a kilobyte.
                let query = pin!(self.attempt_query(sql, params, &mut ticket, &attempt));
                self.in_time(&attempt, wait, query).await
            };
            match result {
                Ok(rows) => return Ok(rows),
                Err(failure) => {
                    if matches!(failure, Failure::SessionGone(_)) {
                        ticket = None;
                    }
                    // In a box: futures of calls stay small.
                    Box::pin(self.wait_after(failure, &mut attempts, started)).await?;
                }
            }
        }
    }

    /// Runs a script that may be run twice.
    pub async fn script(&self, sql: &str) -> Result<()> {
        let mut attempts = Attempts::new(Repeatable::Yes, self.shared.deadline);
        let started = Instant::now();
        loop {
            let result = async { self.connection(None).await?.batch(sql).await }.await;
            match result {
                Ok(()) => return Ok(()),
                Err(failure) => self.wait_after(failure, &mut attempts, started).await?,
            }
        }
    }

    async fn attempt_query(
        &self,
        sql: &str,
        params: Params<'_>,
        ticket: &mut Option<Ticket>,
        attempt: &Attempt<W>,
    ) -> Result<W::Rows, Failure> {
        let session = ticket
            .as_ref()
            .map(|ticket| ticket.session.clone())
            .or_else(|| self.current_session());
        let connection = self.connection(session.as_ref()).await?;
        let connection = attempt.uses(connection);
        let prepared = match self.unprepared(connection, sql, params) {
            Some(statement) => statement,
            None => connection.prepare(sql).await?,
        };
        let result = match session {
            Some(session) if !prepared.is_uncounted() => {
                if ticket.is_none() {
                    *ticket = Some(Session::ticket(session).await);
                }
                match ticket {
                    Some(ticket) => {
                        self.call(ticket, connection, &prepared, params, attempt)
                            .await
                    }
                    None => {
                        return Err(Failure::NotSent(Error::environment("no number was given")));
                    }
                }
            }
            _ => connection.query(&prepared, params, &attempt.sent).await,
        };
        result.inspect_err(|failure| forget_if_stale(connection, sql, failure))
    }

    async fn call(
        &self,
        ticket: &mut Ticket,
        connection: &Connection<W>,
        prepared: &Prepared<W>,
        params: Params<'_>,
        attempt: &Attempt<W>,
    ) -> Result<W::Rows, Failure> {
        let again = std::mem::replace(&mut ticket.used, true);
        if again && attempt.started.elapsed() > LATE_RETRY {
            // I11: the node must look for the response in all partitions.
            Box::pin(connection.batch("SET dbos_client.late_retries TO on")).await?;
        }
        let oldest = lock(&ticket.session.numbers).oldest();
        let call = connection.call(
            (ticket.number, again),
            oldest,
            prepared,
            params,
            &attempt.sent,
        );
        call.await.map_err(|failure| match again {
            true => failure,
            false => self.first_failure(ticket, failure),
        })
    }

    /// I11: only a request that was never sent before may move to another session.
    fn first_failure(&self, ticket: &Ticket, failure: Failure) -> Failure {
        match failure {
            Failure::Answered(error) if is_about_session(&error) => {
                self.leave_session(&ticket.session);
                Failure::SessionGone(error)
            }
            failure => failure,
        }
    }

    fn current_session(&self) -> Option<Arc<Session>> {
        self.session.as_ref().map(|session| lock(session).clone())
    }

    /// New calls take a new session, unless another call already saw to that.
    fn leave_session(&self, gone: &Arc<Session>) {
        if let Some(session) = &self.session {
            let mut session = lock(session);
            if Arc::ptr_eq(&session, gone) {
                *session = Session::new();
            }
        }
    }

    /// Pauses before the next attempt, or returns the error for the caller.
    pub async fn wait_after(
        &self,
        failure: Failure,
        attempts: &mut Attempts,
        started: Instant,
    ) -> Result<()> {
        let may_have_moved = match &failure {
            Failure::Answered(error) => matches!(
                error.sqlstate(),
                Some(sqlstate::NOT_LEADER | sqlstate::TRANSACTION_RESOLUTION_UNKNOWN)
            ),
            _ => true,
        };
        match attempts.failed(failure, started.elapsed(), rand::random()) {
            Next::Give(error) => Err(error),
            Next::Wait(wait) => {
                self.shared.retries.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(wait).await;
                if may_have_moved {
                    // Each node that says nothing takes its time, but not beyond the deadline.
                    let left = attempts.left(started.elapsed());
                    let refresh = tokio::time::timeout(left, self.shared.cluster.refresh());
                    if let Ok(Err(error)) = refresh.await {
                        tracing::debug!(%error, "no node tells who leads");
                    }
                }
                Ok(())
            }
        }
    }

    /// The connection to use now for a session; opens one if there is none, it is lost, or the leader is elsewhere.
    async fn connection(
        &self,
        session: Option<&Arc<Session>>,
    ) -> Result<Arc<Connection<W>>, Failure> {
        let id = session.map(|session| session.id);
        if let Some(connection) = self.current(id) {
            return Ok(connection);
        }
        // One task opens the connection; the others wait for it here.
        let mut attempt = self.connecting.lock().await;
        if let Some(connection) = self.current(id) {
            return Ok(connection);
        }
        let mut endpoint = self.shared.cluster.endpoint(self.place, *attempt);
        if let Some(job) = self.shared.job {
            endpoint.login.act_for_job(job);
        }
        endpoint.keeps_order = self.shared.is_brief;
        *attempt += 1;
        let start = session.map(|s| SessionStart {
            id: s.id,
            next: lock(&s.numbers).next(),
        });
        let connection = Arc::new(Connection::open(&endpoint, start).await?);
        self.shared.connects.fetch_add(1, Ordering::Relaxed);
        *lock(&self.connection) = Some(connection.clone());
        Ok(connection)
    }

    fn current(&self, session: Option<u128>) -> Option<Arc<Connection<W>>> {
        let connection = lock(&self.connection);
        let usable = connection.as_ref().filter(|connection| {
            connection.is_usable()
                && connection.session() == session
                && !self
                    .shared
                    .cluster
                    .has_moved(self.place, connection.endpoint())
        });
        usable.cloned()
    }
}

/// Makes the next attempt prepare a statement that the server has lost, or whose columns have changed.
fn forget_if_stale<W: Wire>(connection: &Connection<W>, sql: &str, failure: &Failure) {
    if let Failure::Answered(error) = failure
        && matches!(
            (error.sqlstate(), error.class()),
            (Some(sqlstate::INVALID_SQL_STATEMENT_NAME), _)
                | (Some(sqlstate::FEATURE_NOT_SUPPORTED), Class::Retry)
        )
    {
        connection.forget(sql);
    }
}

impl Session {
    fn new() -> Arc<Self> {
        Arc::new(Self {
            id: rand::random(),
            numbers: Mutex::new(Numbers::new()),
            room: Notify::new(),
        })
    }

    /// Waits until the window has room.
    async fn ticket(self: Arc<Self>) -> Ticket {
        let number = loop {
            // It hears of all room that is made from here on, before it is polled too.
            let room = self.room.notified();
            if let Some(number) = lock(&self.numbers).take() {
                break number;
            }
            room.await;
        };
        Ticket {
            session: self,
            number,
            used: false,
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        lock(&self.session.numbers).done(self.number);
        self.session.room.notify_waiters();
    }
}
