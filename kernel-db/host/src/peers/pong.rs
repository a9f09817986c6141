//! What a node says of itself in the response to a ping: the state of its disk, whom it reaches,
//! whether it is stopping, and the marks of its replicas.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use prost::Message;

use super::{OnLoss, Peers};
use crate::disk::stalls::DiskState;
use crate::protocol::{Ping, answer, call};

#[derive(Message)]
pub(super) struct Pong {
    /// A [`DiskState`]. It is always present, unlike in the empty response to a cancel.
    #[prost(uint32, optional, tag = "1")]
    disk: Option<u32>,
    /// The nodes that it has a direct connection to.
    #[prost(uint64, repeated, tag = "2")]
    pub reaches: Vec<u64>,
    #[prost(bool, tag = "3")]
    is_stopping: bool,
    #[prost(message, optional, tag = "4")]
    marks: Option<Marks>,
}

/// Two numbers that change with what some replicas know. They are only compared.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Marks {
    /// A hash of the leaders.
    #[prost(fixed64, tag = "1")]
    pub topology: u64,
    /// The sum of the applied indexes.
    #[prost(fixed64, tag = "2")]
    pub log: u64,
}

impl Pong {
    pub fn update(&mut self, response: &[u8]) {
        if let Ok(pong @ Self { disk: Some(_), .. }) = Self::decode(response) {
            *self = pong;
        }
    }
}

impl Peers {
    pub fn pong(&self, disk: DiskState, is_stopping: bool) -> Bytes {
        let links = self.links.borrow();
        let direct = links.values().filter(|link| link.is_direct());
        let pong = Pong {
            disk: Some(disk as u32),
            reaches: direct.map(|link| link.node).collect(),
            is_stopping,
            marks: self.marks.get(),
        };
        pong.encode_to_vec().into()
    }

    /// `None` if `node` is not connected or has not said.
    pub fn disk_of(&self, node: u64) -> Option<DiskState> {
        let link = self.link(node).filter(|link| link.connected.get())?;
        let code = link.pong.borrow().disk?;
        let states = [DiskState::Healthy, DiskState::Slow, DiskState::Stalled];
        states.into_iter().find(|state| *state as u32 == code)
    }

    /// Sets the marks of this node's replicas, for its next responses.
    pub fn set_marks(&self, marks: Option<Marks>) {
        self.marks.set(marks);
    }

    /// `None` if `node` is not connected or has not said.
    pub fn marks_of(&self, node: u64) -> Option<Marks> {
        self.link(node)?.pong.borrow().marks
    }

    /// True if `node` would accept a leadership.
    pub fn may_lead(&self, node: u64) -> bool {
        let stays = self
            .link(node)
            .is_some_and(|link| !link.pong.borrow().is_stopping);
        stays && self.connected(node) && self.disk_of(node) != Some(DiskState::Stalled)
    }

    /// Pings all peers now, and waits for their responses for at most `timeout`.
    pub async fn refresh_pongs(&self, timeout: Duration) {
        let refresh = async |node| {
            let response = self.call(node, call::Body::Ping(Ping::default()), OnLoss::Retry);
            if let Ok(Ok(answer::Body::Reply(pong))) = response.await
                && let Some(link) = self.link(node)
            {
                link.pong.borrow_mut().update(&pong);
            }
        };
        let all = join_all(self.nodes().into_iter().map(refresh));
        // A silent peer keeps its last response.
        let _ = tokio::time::timeout(timeout, all).await;
    }
}
