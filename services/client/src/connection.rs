//! One connection to one server: prepared statements by text, and the request counter of its session.
//!
//! A server counts the requests of a session connection in the order it receives them. Giving a request its number and
//! putting it on the wire is therefore one step under a lock ([`Connection::call`]); where the server's counter is not at
//! that number, `SET dbos.new_request TO n` goes ahead of it in the same step. Ahead of a retry always goes `SET dbos.request TO n`: only
//! then does a server look whether it has run.
//!
//! Which statements a server counts is its own affair (those that touch tables). So behind the first run of each statement
//! goes `SHOW dbos.request`, and one that was not counted is never numbered again. What this relies on: a statement that
//! was counted once on a connection is counted whenever it is executed there, whether it succeeds or fails.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use foldhash::{HashMap, HashSet};
use futures::future::BoxFuture;
use tokio_postgres::SimpleQueryMessage;
use tokio_postgres::types::ToSql;

use crate::answer::Rows;
use crate::error::{Class, Error};
use crate::retry::Failure;
use crate::target::Endpoint;
use crate::transport::Transport;
use crate::window::{self, Window};
use crate::wire::{Begun, Lean, Library, Wire, WireError};

/// Prepared statements kept by a connection; a program with more texts than this prepares them again.
const STATEMENTS_MAX: usize = 1024;

pub type Params<'a> = &'a [&'a (dyn ToSql + Sync)];

/// Parameters that outlive one call.
pub type OwnedParams = Vec<Box<dyn ToSql + Send + Sync>>;

/// What tells a server which session a connection belongs to.
#[derive(Clone, Copy, Debug)]
pub struct SessionStart {
    pub id: u128,
    /// Number of the first request.
    pub next: u64,
}

/// A prepared statement, and whether the server counts it.
pub struct Prepared<W: Wire = Library> {
    pub statement: W::Statement,
    counting: AtomicU8,
}

/// Values of `Prepared::counting`.
const COUNTING_UNKNOWN: u8 = 0;
const COUNTED: u8 = 1;
const NOT_COUNTED: u8 = 2;

pub struct Connection<W: Wire = Library> {
    pub wire: W,
    endpoint: Endpoint,
    session: Option<u128>,
    statements: Mutex<HashMap<Box<str>, Arc<Prepared<W>>>>,
    /// The texts that have been sent without being prepared.
    unprepared: Mutex<HashSet<Box<str>>>,
    /// The number the server will give the next request; `None` when that is not known.
    next: Mutex<Option<u64>>,
    /// Locked after `next`.
    window: Mutex<Window>,
    retired: AtomicBool,
    flushes_last: AtomicBool,
}

impl<W: Wire> Connection<W> {
    /// The future is large, so it is in a box.
    pub fn open(
        endpoint: &Endpoint,
        session: Option<SessionStart>,
    ) -> BoxFuture<'_, Result<Self, Failure>> {
        Box::pin(Self::open_for(endpoint, session))
    }

    async fn open_for(endpoint: &Endpoint, session: Option<SessionStart>) -> Result<Self, Failure> {
        let mut login = endpoint.login.clone();
        if let Some(SessionStart { id, next }) = session {
            let order = if endpoint.keeps_order {
                "connection"
            } else {
                "partition"
            };
            login.add_options(&format!(
                "-c dbos.session={id:032x} -c dbos.request={next} -c dbos.pipeline_order={order}"
            ));
        }
        if let Some(partition) = endpoint.partition {
            login.add_options(&format!("-c dbos_client.partition={partition}"));
        }
        let silent =
            |_| Failure::NotSent(Error::environment(format!("{endpoint} does not answer")));
        let transport = Transport::selected().map_err(Failure::Answered)?;
        let opening = tokio::time::timeout(login.time_limit(), transport.open(endpoint, &login));
        let (wire, _) = opening.await.map_err(silent)??;
        Ok(Self {
            wire,
            endpoint: endpoint.clone(),
            session: session.map(|s| s.id),
            statements: Mutex::default(),
            unprepared: Mutex::default(),
            next: Mutex::new(session.map(|s| s.next)),
            window: Mutex::new(Window::new()),
            retired: AtomicBool::new(false),
            flushes_last: AtomicBool::new(false),
        })
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Id of the session it belongs to.
    pub fn session(&self) -> Option<u128> {
        self.session
    }

    /// False once it is closed or retired: new requests go to another connection.
    pub fn is_usable(&self) -> bool {
        !self.retired.load(Ordering::Relaxed) && !self.wire.is_closed()
    }

    /// Takes no new requests; those in flight go on.
    pub fn retire(&self) {
        self.retired.store(true, Ordering::Relaxed);
    }

    /// Closes the socket at once. A dropped connection stays open until its last response.
    pub fn hang_up(&self) {
        self.wire.hang_up();
    }

    pub async fn prepare(&self, sql: &str) -> Result<Arc<Prepared<W>>, Failure> {
        if let Some(statement) = lock(&self.statements).get(sql) {
            return Ok(statement.clone());
        }
        // Preparing has no effect, so a connection lost meanwhile means that nothing was sent.
        let prepared = Box::pin(self.wire.prepare(sql, &self.endpoint)).await;
        let statement = prepared.map_err(|error| match self.failure(error, false) {
            Failure::Lost(error) => Failure::NotSent(error),
            failure => failure,
        })?;
        let mut statements = lock(&self.statements);
        if statements.len() >= STATEMENTS_MAX {
            statements.clear();
        }
        let prepared = Arc::new(Prepared {
            statement,
            counting: AtomicU8::new(COUNTING_UNKNOWN),
        });
        statements.insert(sql.into(), prepared.clone());
        Ok(prepared)
    }

    /// A statement whose text goes out with its parameters, which saves the round trip of `prepare`.
    /// None if the text has run here before, or if the parameters do not show their types.
    pub fn unprepared(&self, sql: &str, params: Params<'_>) -> Option<Arc<Prepared<W>>> {
        if lock(&self.statements).contains_key(sql) {
            return None;
        }
        let mut sent = lock(&self.unprepared);
        if sent.len() >= STATEMENTS_MAX || !sent.insert(sql.into()) {
            return None;
        }
        Some(Arc::new(Prepared {
            statement: W::unprepared(sql, params)?,
            counting: AtomicU8::new(COUNTING_UNKNOWN),
        }))
    }

    /// Asks the server, once, to send the results of pipelined calls together.
    pub async fn flush_last(&self) {
        if !self.flushes_last.swap(true, Ordering::Relaxed) {
            // A server that refuses it sends each result alone, which is only slower.
            let _ = Box::pin(self.batch("SET dbos.pipeline_flush = last")).await;
        }
    }

    /// Makes the next call prepare the statement again.
    pub fn forget(&self, sql: &str) {
        lock(&self.statements).remove(sql);
    }

    /// Several statements in one simple query: one transaction.
    pub async fn batch(&self, sql: &str) -> Result<(), Failure> {
        let result = self.wire.simple(sql).await;
        result.map(drop).map_err(|error| self.failure(error, false))
    }

    /// Runs a statement that has no number. `sent` turns true when it may be on the wire.
    pub async fn query(
        &self,
        prepared: &Prepared<W>,
        params: Params<'_>,
        sent: &AtomicBool,
    ) -> Result<W::Rows, Failure> {
        let mut query = pin!(self.wire.query(&prepared.statement, params));
        let mut first = true;
        poll_fn(|cx| {
            sent.store(true, Ordering::Relaxed);
            let poll = query.as_mut().poll(cx);
            let at_once = std::mem::take(&mut first);
            poll.map(|result| result.map_err(|error| self.failure(error, at_once)))
        })
        .await
    }

    /// Runs a statement as request `number` of this connection's session; `again` if it may have been sent before.
    /// The session awaits no request before `oldest`.
    pub async fn call(
        &self,
        (number, again): (u64, bool),
        oldest: u64,
        prepared: &Prepared<W>,
        params: Params<'_>,
        sent: &AtomicBool,
    ) -> Result<W::Rows, Failure> {
        let mut query = pin!(self.wire.query(&prepared.statement, params));
        let (mut resize, mut set, mut show) = (None, None, None);
        let mut polls = 0_u64;
        let result = poll_fn(|cx| {
            polls += 1;
            if polls > 1 {
                return query.as_mut().poll(cx);
            }
            let mut next = lock(&self.next);
            let size = lock(&self.window).admit(number, oldest);
            resize = size.and_then(|size| begin(self.set(window::SETTING, size), cx));
            // I11: the number and the request go onto the wire in one step, or the server would count differently.
            if again {
                set = begin(self.set("dbos.request", number), cx);
            } else if *next != Some(number) {
                set = begin(self.set("dbos.new_request", number), cx);
            }
            sent.store(true, Ordering::Relaxed);
            let first = query.as_mut().poll(cx);
            let encoded = !matches!(&first, Poll::Ready(Err(WireError::Local(_))));
            sent.store(encoded, Ordering::Relaxed);
            *next = Some(if encoded { number + 1 } else { number });
            if encoded && prepared.counting.load(Ordering::Relaxed) == COUNTING_UNKNOWN {
                show = begin(self.wire.simple("SHOW dbos.request"), cx);
                *next = None;
            }
            first
        })
        .await;
        // The server's window may be too narrow, so the connection takes no further calls.
        if let Some(resize) = resize
            && resize.await.is_err()
        {
            self.retire();
        }
        // The answer to the SET came before the query's. A server that refuses it is not to be given numbers.
        if let Some(set) = set
            && set.await.is_err()
        {
            self.retire();
        }
        if let Some(show) = show
            && result.is_ok()
        {
            // Not knowing is harmless: the next run asks again.
            prepared.learn_counting(number, show.await.ok().flatten());
        }
        result.map_err(|error| self.failure(error, polls == 1))
    }

    /// Sets the number of the next request, or the window.
    async fn set(&self, setting: &'static str, number: u64) -> Result<(), WireError> {
        let set = format!("SET {setting} TO {number}");
        self.wire.simple(&set).await.map(drop)
    }

    /// `at_once`: the very first poll failed, so that an error which is not the connection's is one of encoding.
    fn failure(&self, error: WireError, at_once: bool) -> Failure {
        match error {
            WireError::Server(error) => Failure::Answered(error),
            WireError::Local(cause) if at_once => Failure::Answered(Error::request(cause)),
            WireError::Local(cause) | WireError::Closed(cause) => {
                self.retire();
                let message = format!("connection to {} lost: {cause}", self.endpoint);
                Failure::Lost(Error::new(Class::Unknown, message))
            }
        }
    }
}

impl Connection {
    pub async fn simple_query(&self, sql: &str) -> Result<Vec<SimpleQueryMessage>, Failure> {
        let messages = self.wire.client.simple_query(sql).await;
        messages.map_err(|error| self.failure(error.into(), false))
    }
}

impl Connection<Lean> {
    /// The statement, if the server is known to count its calls.
    pub fn counted(&self, sql: &str) -> Option<Arc<Prepared<Lean>>> {
        let statements = lock(&self.statements);
        let is_counted =
            |known: &&Arc<Prepared<Lean>>| known.counting.load(Ordering::Relaxed) == COUNTED;
        statements.get(sql).filter(is_counted).cloned()
    }

    /// Begins the first attempt of a [counted](Self::counted) call with [`Lean::begin_held`]. Returns
    /// None, and has sent nothing, if the call needs [`Connection::call`].
    pub fn begin_held(
        &self,
        number: u64,
        oldest: u64,
        prepared: &Prepared<Lean>,
        params: Params<'_>,
    ) -> Option<Begun> {
        let mut next = lock(&self.next);
        let mut window = lock(&self.window);
        let mut admitted = *window;
        let resize = admitted.admit(number, oldest);
        if *next != Some(number) || resize.is_some() {
            return None;
        }
        let begun = self.wire.begin_held(&prepared.statement, params).ok()?;
        *window = admitted;
        *next = Some(number + 1);
        Some(begun)
    }

    pub fn poll_begun(
        &self,
        begun: &mut Begun,
        prepared: &Prepared<Lean>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Rows, Failure>> {
        let result = self.wire.poll_begun(begun, &prepared.statement, cx);
        result.map_err(|error| self.failure(error, false))
    }

    /// Runs a statement that is not retained, with the parameter types of `like`.
    pub async fn query_once(
        &self,
        sql: &str,
        like: &Prepared<Lean>,
        params: Params<'_>,
    ) -> Result<(), Failure> {
        let result = self.wire.query_once(sql, &like.statement, params).await;
        // I11: a server that refuses a statement before it runs loses its count of requests.
        *lock(&self.next) = None;
        result.map_err(|error| self.failure(error, true))
    }
}

impl<W: Wire> Prepared<W> {
    /// The server does not count it: it touches no table, and may be repeated without a number.
    pub fn is_uncounted(&self) -> bool {
        self.counting.load(Ordering::Relaxed) == NOT_COUNTED
    }

    /// From what the server's counter was right behind request `number`.
    fn learn_counting(&self, number: u64, shown: Option<String>) {
        match shown.and_then(|shown| shown.parse::<u64>().ok()) {
            Some(next) if next == number + 1 => self.counting.store(COUNTED, Ordering::Relaxed),
            Some(next) if next == number => self.counting.store(NOT_COUNTED, Ordering::Relaxed),
            _ => {}
        }
    }
}

/// Polls for the first time what few calls need: in a box, so that futures of calls stay small. `None` if that was all.
fn begin<F: Future>(future: F, cx: &mut Context<'_>) -> Option<Pin<Box<F>>> {
    let mut future = Box::pin(future);
    let pending = future.as_mut().poll(cx).is_pending();
    pending.then_some(future)
}

/// The failure for an error of [`Login::connect`](crate::Login::connect).
pub fn not_connected(endpoint: &impl std::fmt::Display, error: Error) -> Failure {
    match error.class() {
        Class::Request => Failure::Answered(error),
        Class::Environment => Failure::NotSent(Error::environment(format!(
            "cannot connect to {endpoint}: {error}"
        ))),
        Class::Retry | Class::Unknown => Failure::NotSent(error),
    }
}

/// A panic while a lock was held left nothing half done here: each section is a few assignments.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
