//! A connection that carries standing calls, and the task that distributes their results.
//!
//! The connection always has an `AWAIT ALL` open, whose rows are the results. The server completes it
//! when any other request arrives, and the task then opens the next one. Credits travel as the
//! parameters of an `AWAIT ALL`. The server sends no result without a credit, which bounds the channel
//! of each call.

use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};

use futures::future::BoxFuture;
use futures::{FutureExt, TryStreamExt};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::AbortHandle;
use tokio_postgres::{Row, RowStream};

use crate::cluster::Place;
use crate::connection::{Connection, Prepared, lock};
use crate::lane::{Lane, Shared};
use crate::retry::Failure;

/// The server's limit of standing calls on one connection.
const CALLS_MAX: usize = 1024;

type Opening = BoxFuture<'static, Result<RowStream, tokio_postgres::Error>>;

/// The feeds that a client's standing calls share.
#[derive(Default)]
pub(super) struct Feeds(tokio::sync::Mutex<Vec<Weak<Feed>>>);

/// It closes with its last call.
pub(super) struct Feed {
    /// For ordinary calls on the same connection.
    pub lane: Lane,
    pub connection: Arc<Connection>,
    streams: Arc<Streams>,
    task: AbortHandle,
}

struct Streams {
    connection: Arc<Connection>,
    await_all: Arc<Prepared>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By the name of the call.
    routes: HashMap<String, UnboundedSender<Row>>,
    names: u64,
    /// The requests that were sent, and that the task has not begun to read.
    opened: VecDeque<Opening>,
}

/// One standing call's share of a feed. Dropping it ends the call at the server.
pub(super) struct Route {
    pub feed: Arc<Feed>,
    pub name: String,
    /// Rows of `AWAIT ALL`. It closes with the connection.
    pub rows: UnboundedReceiver<Row>,
    /// False once the server has forgotten the name.
    pub is_watched: bool,
}

impl Feeds {
    /// A route over a feed to the leader of `place`. `None` if that node has no standing calls.
    pub async fn route(
        &self,
        shared: &Arc<Shared>,
        place: Place,
        is_alone: bool,
    ) -> Result<Option<Route>, Failure> {
        if is_alone {
            return Ok(Feed::open(shared, place).await?.map(Feed::route));
        }
        let mut feeds = self.0.lock().await;
        feeds.retain(|feed| feed.strong_count() > 0);
        let suits = |feed: &Arc<Feed>| feed.serves(shared, place) && feed.calls() < CALLS_MAX;
        if let Some(feed) = feeds.iter().filter_map(Weak::upgrade).find(suits) {
            return Ok(Some(feed.route()));
        }
        let feed = Feed::open(shared, place).await?;
        feeds.extend(feed.as_ref().map(Arc::downgrade));
        Ok(feed.map(Feed::route))
    }
}

impl Feed {
    async fn open(shared: &Arc<Shared>, place: Place) -> Result<Option<Arc<Self>>, Failure> {
        let lane = Lane::with_session(Arc::clone(shared), place);
        let connection = lane.open().await?;
        let await_all = match connection.prepare("AWAIT ALL").await {
            Err(Failure::Answered(error)) if error.sqlstate() == Some(sqlstate::SYNTAX_ERROR) => {
                return Ok(None);
            }
            prepared => prepared?,
        };
        connection.flush_last().await;
        let streams = Arc::new(Streams {
            connection: Arc::clone(&connection),
            await_all,
            state: Mutex::default(),
        });
        let task = tokio::spawn(Arc::clone(&streams).distribute()).abort_handle();
        Ok(Some(Arc::new(Self {
            lane,
            connection,
            streams,
            task,
        })))
    }

    fn route(self: Arc<Self>) -> Route {
        let (sender, rows) = unbounded_channel();
        let mut state = lock(&self.streams.state);
        state.names += 1;
        let name = format!("c{}", state.names);
        state.routes.insert(name.clone(), sender);
        drop(state);
        Route {
            feed: self,
            name,
            rows,
            is_watched: true,
        }
    }

    /// False if its connection is lost, or another node leads `place`.
    pub fn serves(&self, shared: &Shared, place: Place) -> bool {
        self.connection.is_usable() && !shared.cluster.has_moved(place, self.connection.endpoint())
    }

    pub fn calls(&self) -> usize {
        lock(&self.streams.state).routes.len()
    }

    /// Sends a new `AWAIT ALL` at once. `grant` names a call and the first request id that its client
    /// lacks. With `holds`, the server sends earlier responses only with the next result.
    pub fn reopen(&self, grant: Option<(&str, u64)>, holds: bool) {
        self.streams
            .open(&mut lock(&self.streams.state), grant, holds);
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.task.abort();
        self.connection.hang_up();
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        lock(&self.feed.streams.state).routes.remove(&self.name);
        if self.is_watched {
            // The first poll sends it, and no caller needs the response.
            let unwatch = format!("UNWATCH {}", self.name);
            self.feed.connection.batch(&unwatch).now_or_never();
        }
    }
}

impl Streams {
    fn open(&self, state: &mut State, grant: Option<(&str, u64)>, holds: bool) {
        let (connection, await_all) = (Arc::clone(&self.connection), Arc::clone(&self.await_all));
        let names = grant.map(|(name, _)| [name.to_owned()].to_vec());
        let ids = grant.map(|(_, id)| vec![id.cast_signed()]);
        let mut opening: Opening =
            async move { connection.stream(&await_all, [&names, &ids, &holds]).await }.boxed();
        // The first poll sends it. Under the lock, the queue has the order of the connection.
        if let Some(opened) = opening.as_mut().now_or_never() {
            opening = std::future::ready(opened).boxed();
        }
        state.opened.push_back(opening);
    }

    async fn distribute(self: Arc<Self>) {
        if let Err(error) = self.read_streams().await {
            tracing::debug!(%error, "the connection of standing calls has ended");
        }
        self.connection.retire();
        self.connection.hang_up();
        lock(&self.state).routes.clear();
    }

    async fn read_streams(&self) -> Result<(), tokio_postgres::Error> {
        while let Some(opening) = self.next_opened() {
            let mut rows = pin!(opening.await?);
            while let Some(row) = rows.try_next().await? {
                let state = lock(&self.state);
                if let Some(route) = state.routes.get(row.try_get::<_, &str>(0)?) {
                    // A call that is being dropped needs no result.
                    let _ = route.send(row);
                }
            }
        }
        Ok(())
    }

    fn next_opened(&self) -> Option<Opening> {
        let mut state = lock(&self.state);
        if state.opened.is_empty() {
            self.open(&mut state, None, false);
        }
        state.opened.pop_front()
    }
}
