//! A connection that carries standing calls, and each call's share of it.

use std::sync::{Arc, Weak};

use tokio::sync::mpsc::UnboundedReceiver;

use crate::cluster::Place;
use crate::connection::Connection;
use crate::lane::{Lane, Shared};
use crate::retry::Failure;
use crate::wire::{Lean, Pushed};

/// The server's limit of standing calls on one connection.
const CALLS_MAX: usize = 1024;

/// The feeds that a client's standing calls share.
#[derive(Default)]
pub(super) struct Feeds(tokio::sync::Mutex<Vec<Weak<Feed>>>);

/// It closes with its last call.
pub(super) struct Feed {
    /// For ordinary calls on the same connection.
    pub lane: Lane<Lean>,
    pub connection: Arc<Connection<Lean>>,
}

/// One standing call's share of a feed. Dropping it ends the call at the server.
pub(super) struct Route {
    pub feed: Arc<Feed>,
    number: u64,
    pub name: String,
    /// It closes with the connection.
    pub results: UnboundedReceiver<Pushed>,
    /// False once the server has forgotten the name.
    pub is_watched: bool,
}

impl Feeds {
    /// A route over a feed to the leader of `place`.
    pub async fn route(
        &self,
        shared: &Arc<Shared>,
        place: Place,
        is_alone: bool,
    ) -> Result<Route, Failure> {
        if is_alone {
            return Ok(Feed::open(shared, place).await?.route());
        }
        let mut feeds = self.0.lock().await;
        feeds.retain(|feed| feed.strong_count() > 0);
        let suits = |feed: &Arc<Feed>| {
            feed.serves(shared, place) && feed.connection.wire.routes() < CALLS_MAX
        };
        if let Some(feed) = feeds.iter().filter_map(Weak::upgrade).find(suits) {
            return Ok(feed.route());
        }
        let feed = Feed::open(shared, place).await?;
        feeds.push(Arc::downgrade(&feed));
        Ok(feed.route())
    }
}

impl Feed {
    async fn open(shared: &Arc<Shared>, place: Place) -> Result<Arc<Self>, Failure> {
        let lane = Lane::with_session(Arc::clone(shared), place);
        let connection = lane.open().await?;
        Ok(Arc::new(Self { lane, connection }))
    }

    fn route(self: Arc<Self>) -> Route {
        let (number, results) = self.connection.wire.add_route();
        Route {
            feed: self,
            number,
            name: format!("c{number}"),
            results,
            is_watched: true,
        }
    }

    /// False if its connection is lost, or another node leads `place`.
    pub fn serves(&self, shared: &Shared, place: Place) -> bool {
        self.connection.is_usable() && !shared.cluster.has_moved(place, self.connection.endpoint())
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.connection.hang_up();
    }
}

impl Route {
    /// The client has the results before `request`, and its credits count from there.
    pub fn return_credits(&self, request: u64) {
        let wire = &self.feed.connection.wire;
        wire.return_credits(&self.name, request);
    }
}

impl Drop for Route {
    fn drop(&mut self) {
        let wire = &self.feed.connection.wire;
        wire.remove_route(self.number);
        if self.is_watched {
            wire.tell(&format!("UNWATCH {}", self.name));
        }
    }
}
