//! Standing calls: statements whose results the leader pushes.
//!
//! A call has a session of its own, and counts the results that it has returned. After any failure it
//! registers again with the first request id that it lacks, and the leader sends the stored responses
//! first (I11). All state is in the [`StandingCall`], so its futures may be dropped at any time.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join, maybe_done, poll_immediate};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use super::feed::Route;
use super::repeated::Repeated;
use super::{Call, Client, FOLLOW_INTERVAL, of_read};
use crate::answer::Rows;
use crate::cluster::{Place, ServerKind};
use crate::connection::{OwnedParams, SessionStart};
use crate::error::{Class, Error, Result};
use crate::key::PartitionKey;
use crate::lane::Lane;
use crate::retry::{Attempts, Failure, Repeatable, is_about_session};
use crate::rows::field;

/// After results of this size the client confirms them, so that the leader releases their stored
/// responses before it writes them to its state store.
const UNCONFIRMED_BYTES_MAX: usize = 64 << 10;

/// How a standing call runs.
#[derive(Clone, Copy, Debug)]
pub struct StandOptions {
    credits: u64,
    is_alone: bool,
    may_repeat: bool,
    pub(super) poll: Duration,
    pub(super) wait: Duration,
}

impl Default for StandOptions {
    fn default() -> Self {
        Self {
            credits: 16,
            is_alone: false,
            may_repeat: false,
            poll: Duration::from_millis(50),
            wait: Duration::ZERO,
        }
    }
}

impl StandOptions {
    /// The number of results that the leader may produce ahead, from 1 to 256; 16 by default. With 1,
    /// the statement runs only after its next result was asked for.
    pub fn credits(self, credits: u16) -> Self {
        let credits = credits.max(1).into();
        Self { credits, ..self }
    }

    /// Gives the call a connection of its own. By default, all calls to one node share one.
    pub fn alone(mut self) -> Self {
        self.is_alone = true;
        self
    }

    /// Repeats a statement that cannot be a standing call, instead of failing with 0A000.
    pub fn or_repeat(mut self) -> Self {
        self.may_repeat = true;
        self
    }

    /// Where the client must repeat the statement: the pause after a call without news, 50 ms by
    /// default, and the time that the statement may wait in the server.
    pub fn repeating(self, poll: Duration, wait: Duration) -> Self {
        Self { poll, wait, ..self }
    }
}

/// What does not change during a standing call.
pub(super) struct Statement {
    pub sql: String,
    params: OwnedParams,
    pub writes: bool,
    pub options: StandOptions,
}

impl Statement {
    pub fn params(&self) -> Vec<&(dyn ToSql + Sync)> {
        self.params.iter().map(|param| &**param as _).collect()
    }
}

/// See [`Client::stand`] and [`Client::watch`]. It registers when its first result is asked for.
pub struct StandingCall {
    client: Client,
    slot: u16,
    statement: Arc<Statement>,
    /// The session, and the request id of the next result.
    position: SessionStart,
    /// The last result of a read.
    last: Option<Rows>,
    registered: Option<Registered>,
    repeated: Option<Repeated>,
    /// A leader may have run the statement.
    has_begun: bool,
    finishes: bool,
}

struct Registered {
    route: Route,
    types: Box<[Type]>,
    /// The server counts the credits from this request id.
    granted: u64,
    /// The size of the results from `granted` on.
    unconfirmed_bytes: usize,
    since: Instant,
}

impl Client {
    /// A standing call of a statement that consumes rows of `key`'s partition, such as
    /// `DELETE ... RETURNING`. The leader runs it whenever it can return rows, while it has credits.
    ///
    /// On a cluster each result arrives exactly once, also across a failover. Dropping the call loses
    /// the results that were produced ahead; [`StandingCall::finish`] returns them. PostgreSQL and
    /// older nodes get repeated calls, with the guarantees of [`Client::call`].
    pub fn stand<'a>(
        &self,
        key: impl Into<PartitionKey<'a>>,
        sql: &str,
        params: OwnedParams,
        options: StandOptions,
    ) -> StandingCall {
        StandingCall::new(self, key.into().slot(), sql, params, options, true)
    }

    /// A standing call of a statement that only reads `key`'s partition. It returns the current
    /// result, and then each result that differs from the last. It may skip intermediate ones.
    pub fn watch<'a>(
        &self,
        key: impl Into<PartitionKey<'a>>,
        sql: &str,
        params: OwnedParams,
        options: StandOptions,
    ) -> StandingCall {
        StandingCall::new(self, key.into().slot(), sql, params, options, false)
    }
}

impl StandingCall {
    fn new(
        client: &Client,
        slot: u16,
        sql: &str,
        params: OwnedParams,
        options: StandOptions,
        writes: bool,
    ) -> Self {
        // I11: WATCH and a repeated call must have the same text.
        let sql = sql.trim().trim_end_matches(';').trim_end().to_owned();
        let mut call = Self {
            client: client.clone(),
            slot,
            statement: Arc::new(Statement {
                sql,
                params,
                writes,
                options,
            }),
            position: new_session(),
            last: None,
            registered: None,
            repeated: None,
            has_begun: false,
            finishes: false,
        };
        if client.kind() == ServerKind::PostgreSql {
            call.repeat();
        }
        call
    }

    /// Waits for the next result. After an error of class `Retry` or `Unknown`, the next call of this
    /// method continues where the standing call was.
    pub async fn next(&mut self) -> Result<Rows> {
        loop {
            if let Some(rows) = self.next_until(None).await? {
                return Ok(rows);
            }
        }
    }

    /// As [`StandingCall::next`], but returns `None` after `wait`. Registering may take longer.
    pub async fn next_within(&mut self, wait: Duration) -> Result<Option<Rows>> {
        self.next_until(Instant::now().checked_add(wait)).await
    }

    /// Runs [`Client::call`] of `call` beside [`StandingCall::next_within`]. If this standing call is
    /// alone on its connection, and one node leads both partitions, that takes one write and one read.
    pub async fn call_and_next(
        &mut self,
        call: Call<'_>,
        wait: Duration,
    ) -> (Result<Vec<Row>>, Result<Option<Rows>>) {
        let client = self.client.clone();
        let place = place_of(&client, call.key.slot());
        let mut feed = (self.registered.as_ref())
            .map(|registered| Arc::clone(&registered.route.feed))
            .filter(|feed| feed.calls() == 1 && feed.serves(&client.inner.shared, place));
        // The server would hold back the response to a later Parse.
        if let Some(own) = &feed
            && !matches!(
                timeout(FOLLOW_INTERVAL, own.connection.prepare(call.sql)).await,
                Ok(Ok(_))
            )
        {
            feed = None;
        }
        let Some(feed) = feed else {
            let called = client.call(call.key, call.sql, call.params);
            // In a box: futures of calls stay small.
            return Box::pin(join(called, self.next_within(wait))).await;
        };
        let called = (feed.lane).query_waiting(call.sql, call.params, Repeatable::No, wait);
        let mut called = pin!(maybe_done(called));
        poll_immediate(called.as_mut()).await;
        self.renew_credits(true);
        let mut next = pin!(self.next_within(wait));
        let next = poll_fn(|cx| {
            let _ = called.as_mut().poll(cx);
            next.as_mut().poll(cx)
        });
        let next = next.await;
        if poll_immediate(called.as_mut()).await.is_none() {
            // No result has carried the response.
            feed.reopen(None, false);
            called.as_mut().await;
        }
        let called = called.take_output().expect("it was just awaited");
        (called, next)
    }

    /// Ends the call, and returns the results that it has produced and not yet returned.
    pub async fn finish(mut self) -> Result<Vec<Rows>> {
        let mut left = Vec::new();
        (self.registered, self.finishes) = (None, true);
        if let Some(repeated) = self.repeated.take().filter(|_| self.statement.writes) {
            left.extend(repeated.finish().await?.filter(|rows| !rows.is_empty()));
        } else if self.statement.writes && self.has_begun {
            loop {
                match self.next().await {
                    Ok(rows) => left.push(rows),
                    Err(error) if error.sqlstate() == Some(sqlstate::NO_DATA) => break,
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(left)
    }

    async fn next_until(&mut self, deadline: Option<Instant>) -> Result<Option<Rows>> {
        let writes = self.statement.writes;
        loop {
            let result = match &mut self.repeated {
                Some(repeated) => Box::pin(repeated.next(deadline)).await,
                None => self.pushed(deadline).await,
            };
            match result {
                Ok(Some(rows)) if writes && rows.is_empty() => {}
                Ok(Some(rows)) if !writes => {
                    if !self
                        .last
                        .as_ref()
                        .is_some_and(|last| last.has_same_values(&rows))
                    {
                        self.last = Some(rows.clone());
                        return Ok(Some(rows));
                    }
                }
                Err(error) if self.repeated.is_none() && self.must_repeat(&error) => self.repeat(),
                Err(error) if is_about_session(&error) => {
                    // The stored responses are gone with the session.
                    self.position = new_session();
                    return Err(error.with_class(Class::Unknown));
                }
                Err(error) if !writes => return Err(of_read(error)),
                result => return result,
            }
        }
    }

    /// True if the node has no standing calls, or none for this statement.
    fn must_repeat(&self, error: &Error) -> bool {
        let may_repeat = self.statement.options.may_repeat;
        !self.finishes
            && match error.sqlstate() {
                Some(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE) => true,
                Some(sqlstate::FEATURE_NOT_SUPPORTED) => may_repeat,
                _ => false,
            }
    }

    fn repeat(&mut self) {
        let shared = Arc::clone(&self.client.inner.shared);
        let place = place_of(&self.client, self.slot);
        let lane = match (self.statement.writes, self.client.kind()) {
            (true, ServerKind::KernelDb) => Lane::resuming(shared, place, self.position),
            (true, ServerKind::PostgreSql) => Lane::without_session(shared, place, Repeatable::No),
            (false, _) => Lane::without_session(shared, place, Repeatable::Yes),
        };
        self.repeated = Some(Repeated::new(lane, Arc::clone(&self.statement)));
    }

    /// The next pushed result, over as many registrations as it takes.
    async fn pushed(&mut self, deadline: Option<Instant>) -> Result<Option<Rows>> {
        let mut failing = None;
        loop {
            let failure = match self.receive(deadline).await {
                Ok(rows) => return Ok(rows),
                Err(failure) => failure,
            };
            let ended = self.registered.take();
            if ended.is_some_and(|ended| ended.since.elapsed() >= FOLLOW_INTERVAL) {
                failing = None;
            }
            let inner = &self.client.inner;
            let (attempts, started) = failing.get_or_insert_with(|| {
                let attempts = Attempts::new(Repeatable::Yes, inner.shared.deadline);
                (attempts, std::time::Instant::now())
            });
            Box::pin(inner.anywhere.wait_after(failure, attempts, *started)).await?;
        }
    }

    async fn receive(&mut self, deadline: Option<Instant>) -> Result<Option<Rows>, Failure> {
        self.renew_credits(false);
        let registered = match self.registered {
            Some(ref mut registered) => registered,
            None => {
                self.has_begun = true;
                let (client, statement) = (&self.client, &self.statement);
                let start = (self.slot, self.position, self.finishes);
                let registered = Box::pin(register(client, statement, start)).await?;
                self.registered.insert(registered)
            }
        };
        let route = &mut registered.route;
        let row = loop {
            let look = Instant::now() + FOLLOW_INTERVAL;
            let until = deadline.map_or(look, |deadline| deadline.min(look));
            let received = timeout_at(until, route.rows.recv()).await;
            if let Ok(Some(row)) = received {
                break row;
            }
            let place = place_of(&self.client, self.slot);
            if received.is_ok() || !route.feed.serves(&self.client.inner.shared, place) {
                let message = "the standing call has lost its connection to the leader";
                return Err(Failure::Lost(Error::new(Class::Unknown, message)));
            } else if until < look {
                return Ok(None);
            }
        };
        let id: i64 = field(&row, 1).map_err(Failure::Answered)?;
        let result: Option<&[u8]> = field(&row, 2).map_err(Failure::Answered)?;
        if let Some(result) = result.filter(|_| id.cast_unsigned() == self.position.next) {
            let rows = Rows::of_pushed(&registered.types, result).map_err(Failure::Answered)?;
            registered.unconfirmed_bytes += result.len();
            self.position.next += 1;
            return Ok(Some(rows));
        }
        if result.is_none() {
            // The call has ended. It leaves `self` first, because this future may be dropped.
            route.is_watched = false;
            let (feed, error) = (Arc::clone(&route.feed), format!("AWAIT {}", route.name));
            self.registered = None;
            timeout(FOLLOW_INTERVAL, feed.connection.batch(&error))
                .await
                .unwrap_or(Ok(()))?;
        }
        let message = format!("the standing call was interrupted at request {id}");
        Err(Failure::Lost(Error::new(Class::Unknown, message)))
    }

    /// Tells the server which results have arrived, once half of the credits are used. With `holds`
    /// it sends an `AWAIT ALL` in any case.
    fn renew_credits(&mut self, holds: bool) {
        let (Some(registered), next) = (&mut self.registered, self.position.next) else {
            return;
        };
        let is_due = next - registered.granted >= self.statement.options.credits.div_ceil(2)
            || registered.unconfirmed_bytes >= UNCONFIRMED_BYTES_MAX;
        if is_due {
            (registered.granted, registered.unconfirmed_bytes) = (next, 0);
        }
        if is_due || holds {
            let route = &registered.route;
            route
                .feed
                .reopen(is_due.then_some((&route.name, next)), holds);
        }
    }
}

/// Sends WATCH to the leader of `slot`.
async fn register(
    client: &Client,
    statement: &Statement,
    (slot, position, finishes): (u16, SessionStart, bool),
) -> Result<Registered, Failure> {
    let (shared, options) = (&client.inner.shared, statement.options);
    let feeds = &client.inner.feeds;
    let Some(route) = (feeds.route(shared, place_of(client, slot), options.is_alone)).await? else {
        let error = Error::request("this node has no standing calls");
        let error = error.sqlstate_is(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE);
        return Err(Failure::Answered(error));
    };
    let watch = format!(
        "WATCH {} (SESSION '{:032x}', REQUEST {}, CREDITS {}{}) AS {}",
        route.name,
        position.id,
        position.next,
        options.credits,
        if finishes { ", FINISH" } else { "" },
        statement.sql
    );
    let connection = &route.feed.connection;
    let watching = async {
        let prepared = connection.prepare(&statement.sql).await?;
        (connection.query_once(&watch, &prepared, &statement.params())).await?;
        Ok(prepared.column_types())
    };
    let patience = shared.attempt_timeout.unwrap_or(shared.deadline);
    let types = timeout(patience, watching).await.unwrap_or_else(|_| {
        connection.retire();
        let message = format!("{} does not answer", connection.endpoint());
        Err(Failure::Lost(Error::new(Class::Unknown, message)))
    })?;
    Ok(Registered {
        route,
        types,
        granted: position.next,
        unconfirmed_bytes: 0,
        since: Instant::now(),
    })
}

fn new_session() -> SessionStart {
    SessionStart {
        id: rand::random(),
        next: 1,
    }
}

fn place_of(client: &Client, slot: u16) -> Place {
    Place::Partition(client.topology().partition_of(slot))
}

impl std::fmt::Debug for StandingCall {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StandingCall")
            .field("sql", &self.statement.sql)
            .field("next", &self.position.next)
            .finish()
    }
}
