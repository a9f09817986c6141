//! Standing calls: statements whose results the leader pushes.
//!
//! A call has a session of its own, and counts the results that it has returned. After any failure it
//! registers again with the first request id that it lacks, and the leader sends the stored responses
//! first (I11). All state is in the [`StandingCall`], so its futures may be dropped at any time.
//!
//! A call that is *at most once* has no stored responses. Before it leaves a working connection, it
//! therefore lets the server end it, behind the results that are under way.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::Duration;

use futures::future::{join, maybe_done, poll_immediate};
use tokio::sync::mpsc::error::TryRecvError;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_postgres::types::{ToSql, Type};

use super::feed::{Feed, Route};
use super::repeated::Repeated;
use super::{Call, Client, FOLLOW_INTERVAL, of_read};
use crate::answer::Rows;
use crate::cluster::{Place, ServerKind};
use crate::connection::{OwnedParams, SessionStart};
use crate::error::{Class, Error, Result};
use crate::key::PartitionKey;
use crate::lane::{Held, Lane};
use crate::retry::{Attempts, Failure, Repeatable, is_about_session};
use crate::wire::{Pushed, Serving};

/// After results of this size the client confirms them, so that the leader releases their stored
/// responses before it writes them to its state store.
const UNCONFIRMED_BYTES_MAX: usize = 64 << 10;

/// How a standing call runs.
#[derive(Clone, Copy, Debug)]
pub struct StandOptions {
    credits: u64,
    is_alone: bool,
    at_most_once: bool,
    may_repeat: bool,
    pub(super) poll: Duration,
    pub(super) wait: Duration,
}

impl Default for StandOptions {
    fn default() -> Self {
        Self {
            credits: 16,
            is_alone: false,
            at_most_once: false,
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

    /// The leader stores no result, which saves it logging each one. A lost connection or leader
    /// then loses the results that are under way, without an error. None arrives twice.
    pub fn at_most_once(mut self) -> Self {
        self.at_most_once = true;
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
    /// A result that waits for the call beside it. It stays here if their future is dropped.
    kept: Option<Rows>,
    /// A leader may have run the statement.
    has_begun: bool,
    finishes: bool,
}

struct Registered {
    route: Route,
    types: Arc<[Type]>,
    /// The leader does not store its results.
    is_unstored: bool,
    /// The server has been asked to end the call.
    is_ending: bool,
    /// The server counts the credits from this request id.
    granted: u64,
    /// The size of the results from `granted` on.
    unconfirmed_bytes: usize,
    since: Instant,
    /// When to look next whether the leader has moved, or at an earlier deadline.
    timer: Pin<Box<Sleep>>,
    /// The time of the next look, and the next request id at the last one.
    look: Instant,
    looked_at: u64,
}

impl Client {
    /// A standing call of a statement that consumes rows of `key`'s partition, such as
    /// `DELETE ... RETURNING`. The leader runs it whenever it can return rows, while it has credits.
    ///
    /// On a cluster each result arrives exactly once, also across a failover. Dropping the call loses
    /// the results that were produced ahead; [`StandingCall::finish`] returns them. PostgreSQL
    /// gets repeated calls, with the guarantees of [`Client::call`].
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
            kept: None,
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

    /// Runs [`Client::call_rows`] of `call` beside [`StandingCall::next_within`]. If this standing call
    /// is alone on its connection, and one node leads both partitions, that takes one write and one read.
    pub async fn exchange(
        &mut self,
        call: Call<'_>,
        wait: Duration,
    ) -> (Result<Rows>, Result<Option<Rows>>) {
        let is_near = |registered: &&Registered| {
            self.statement.options.is_alone
                && registered.route.feed.serves(
                    &self.client.inner.shared,
                    place_of(&self.client, call.key.slot()),
                )
        };
        let Some(registered) = self.registered.as_ref().filter(is_near) else {
            let client = self.client.clone();
            let called = client.call_rows(call.key, call.sql, call.params);
            let next = self.keep_next(Instant::now().checked_add(wait));
            // In a box: futures of calls stay small.
            let (called, kept) = Box::pin(join(called, next)).await;
            return (called, kept.map(|()| self.kept.take()));
        };
        let feed = Arc::clone(&registered.route.feed);
        let started = Instant::now();
        let mut held = feed
            .lane
            .begin_held(&feed.connection, call.sql, call.params);
        let deadline = started.checked_add(wait);
        let mut received = None;
        if let Some(held) = &mut held {
            let mut next = pin!(self.next_until(deadline));
            received = poll_fn(|cx| match (next.as_mut().poll(cx), held.is_stuck(cx)) {
                (Poll::Ready(received), _) => Poll::Ready(Some(received)),
                (Poll::Pending, true) => Poll::Ready(None),
                (Poll::Pending, false) => Poll::Pending,
            })
            .await;
            if let Some(rows) = received.as_ref().and_then(|_| held.take_rows())
                && let Some(received) = received
            {
                return (Ok(rows), received);
            }
        }
        let next = async {
            match received {
                Some(received) => received.map(|rows| self.kept = rows),
                None => self.keep_next(deadline).await,
            }
        };
        // In a box: futures of calls stay small.
        let (called, kept) =
            Box::pin(finish_exchange(&feed, held, call, (started, wait), next)).await;
        (called, kept.map(|()| self.kept.take()))
    }

    /// Ends the call, and returns the results that it has produced and not yet returned.
    pub async fn finish(mut self) -> Result<Vec<Rows>> {
        let mut left = Vec::from_iter(self.kept.take());
        self.finishes = true;
        self.registered
            .take_if(|registered| !registered.is_unstored);
        self.registered.iter_mut().for_each(Registered::end);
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

    async fn keep_next(&mut self, deadline: Option<Instant>) -> Result<()> {
        self.kept = self.next_until(deadline).await?;
        Ok(())
    }

    async fn next_until(&mut self, deadline: Option<Instant>) -> Result<Option<Rows>> {
        if self.kept.is_some() {
            return Ok(self.kept.take());
        }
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

    /// True if the statement cannot be a standing call, and may be repeated instead.
    fn must_repeat(&self, error: &Error) -> bool {
        !self.finishes
            && self.statement.options.may_repeat
            && error.sqlstate() == Some(sqlstate::FEATURE_NOT_SUPPORTED)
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
        registered.renew_credits(self.position.next, self.statement.options.credits);
        let is_alone = self.statement.options.is_alone;
        let serving = is_alone.then(|| registered.route.feed.connection.wire.serving());
        let pushed = loop {
            if let Some(deadline) =
                deadline.filter(|deadline| *deadline < registered.timer.deadline())
            {
                registered.timer.as_mut().reset(deadline);
            }
            if let Some(pushed) = poll_fn(|cx| registered.poll(serving.as_ref(), cx)).await? {
                break pushed;
            }
            let now = Instant::now();
            if now >= registered.look {
                let place = place_of(&self.client, self.slot);
                let is_served = registered
                    .route
                    .feed
                    .serves(&self.client.inner.shared, place);
                registered.look_at(now, self.position.next, is_served)?;
            }
            registered.timer.as_mut().reset(registered.look);
            if deadline.is_some_and(|deadline| deadline <= now) {
                return Ok(None);
            }
        };
        drop(serving);
        let id = pushed.request;
        match pushed.result {
            Some(result) if id == self.position.next => {
                registered.unconfirmed_bytes += result.len();
                let rows = Rows::of_pushed(&registered.types, result).map_err(Failure::Answered)?;
                self.position.next += 1;
                return Ok(Some(rows));
            }
            Some(_) => {}
            // It ends in order to move to the leader.
            None if registered.is_ending && !self.finishes => {}
            None => {
                // The call has ended. It leaves `self` first, because this future may be dropped.
                registered.route.is_watched = false;
                let feed = Arc::clone(&registered.route.feed);
                let reason = format!("AWAIT {}", registered.route.name);
                self.registered = None;
                let reason = Box::pin(timeout(FOLLOW_INTERVAL, feed.connection.batch(&reason)));
                reason.await.unwrap_or(Ok(()))?;
            }
        }
        let message = format!("the standing call was interrupted at request {id}");
        Err(Failure::Lost(Error::new(Class::Unknown, message)))
    }
}

impl Registered {
    /// The next result, or None when the timer has run out.
    fn poll(
        &mut self,
        serving: Option<&Serving>,
        cx: &mut std::task::Context<'_>,
    ) -> Poll<Result<Option<Pushed>, Failure>> {
        let pushed = match serving {
            None => self.route.results.poll_recv(cx),
            // With its waker at the channel, it would wake itself.
            Some(serving) => {
                serving.poll(cx);
                match self.route.results.try_recv() {
                    Err(TryRecvError::Empty) => Poll::Pending,
                    pushed => Poll::Ready(pushed.ok()),
                }
            }
        };
        if let Poll::Ready(pushed) = pushed {
            return Poll::Ready(pushed.map(Some).ok_or_else(lost));
        }
        ready!(self.timer.as_mut().poll(cx));
        Poll::Ready(Ok(None))
    }

    /// Gives the registration up if it has been silent since the last look, at a node that does not
    /// serve its partition. `next` is the request id of the next result.
    fn look_at(&mut self, now: Instant, next: u64, is_served: bool) -> Result<(), Failure> {
        let half = FOLLOW_INTERVAL / 2;
        let rest = crate::periods::rest(FOLLOW_INTERVAL);
        self.look = now
            + if rest < half {
                rest + FOLLOW_INTERVAL
            } else {
                rest
            };
        let is_silent = std::mem::replace(&mut self.looked_at, next) == next;
        if !is_silent || is_served {
            return Ok(());
        }
        if self.is_unstored && !self.is_ending {
            self.end();
            return Ok(());
        }
        Err(lost())
    }

    fn end(&mut self) {
        self.is_ending = true;
        self.route.feed.connection.wire.end_call(&self.route.name);
    }

    /// Tells the server which results have arrived, once half of the credits are used.
    fn renew_credits(&mut self, next: u64, credits: u64) {
        let holds_much = !self.is_unstored && self.unconfirmed_bytes >= UNCONFIRMED_BYTES_MAX;
        if next - self.granted >= credits.div_ceil(2) || holds_much {
            self.granted = next;
            self.unconfirmed_bytes = 0;
            self.route.return_credits(next);
        }
    }
}

/// Runs the rest of a call beside `next`, the wait for a result that may carry its response.
async fn finish_exchange<T>(
    feed: &Feed,
    held: Option<Held>,
    call: Call<'_>,
    (started, wait): (Instant, Duration),
    next: impl Future<Output = T>,
) -> (Result<Rows>, T) {
    feed.connection.wire.hold_next_response();
    let called = feed
        .lane
        .finish_held(held, call.sql, call.params, wait, started.into_std());
    let mut called = pin!(maybe_done(called));
    let mut next = pin!(next);
    let next = poll_fn(|cx| {
        let _ = called.as_mut().poll(cx);
        next.as_mut().poll(cx)
    });
    let next = next.await;
    let is_answered = poll_immediate(called.as_mut()).await.is_some();
    feed.connection.wire.stop_holding(is_answered);
    called.as_mut().await;
    (called.take_output().expect("it was just awaited"), next)
}

fn lost() -> Failure {
    let message = "the standing call has lost its connection to the leader";
    Failure::Lost(Error::new(Class::Unknown, message))
}

/// Sends WATCH to the leader of `slot`.
async fn register(
    client: &Client,
    statement: &Statement,
    (slot, position, finishes): (u16, SessionStart, bool),
) -> Result<Registered, Failure> {
    let (shared, options) = (&client.inner.shared, statement.options);
    let feeds = &client.inner.feeds;
    let route = feeds
        .route(shared, place_of(client, slot), options.is_alone)
        .await?;
    let is_unstored = options.at_most_once && statement.writes && !finishes;
    let watch = format!(
        "WATCH {} (SESSION '{:032x}', REQUEST {}, CREDITS {}{}, PUSH{}) AS {}",
        route.name,
        position.id,
        position.next,
        options.credits,
        if finishes { ", FINISH" } else { "" },
        if is_unstored { ", AT MOST ONCE" } else { "" },
        statement.sql
    );
    let connection = Arc::clone(&route.feed.connection);
    let watching = async {
        let prepared = connection.prepare(&statement.sql).await?;
        let params = statement.params();
        connection.query_once(&watch, &prepared, &params).await?;
        Ok(Arc::clone(&prepared.statement.columns))
    };
    let patience = shared.pings.as_ref().map_or(shared.deadline, |p| p.timeout);
    let types = timeout(patience, watching).await.unwrap_or_else(|_| {
        connection.retire();
        let message = format!("{} does not answer", connection.endpoint());
        Err(Failure::Lost(Error::new(Class::Unknown, message)))
    })?;
    let timer = Box::pin(sleep(FOLLOW_INTERVAL));
    Ok(Registered {
        is_unstored,
        is_ending: false,
        route,
        types,
        granted: position.next,
        unconfirmed_bytes: 0,
        since: Instant::now(),
        look: timer.deadline(),
        looked_at: position.next,
        timer,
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
