//! What a node says of itself in the response to a ping: the state of its disk, and whom it reaches.

use bytes::Bytes;
use prost::Message;

use super::Peers;
use crate::disk::stalls::DiskState;

#[derive(Message)]
pub(super) struct Pong {
    /// A [`DiskState`]. It is always present, unlike in the empty response to a cancel.
    #[prost(uint32, optional, tag = "1")]
    disk: Option<u32>,
    /// The nodes that it has a direct connection to.
    #[prost(uint64, repeated, tag = "2")]
    pub reaches: Vec<u64>,
}

impl Pong {
    pub fn update(&mut self, response: &[u8]) {
        if let Ok(pong @ Self { disk: Some(_), .. }) = Self::decode(response) {
            *self = pong;
        }
    }
}

impl Peers {
    pub fn pong(&self, disk: DiskState) -> Bytes {
        let links = self.links.borrow();
        let direct = links.values().filter(|link| link.is_direct());
        let pong = Pong {
            disk: Some(disk as u32),
            reaches: direct.map(|link| link.node).collect(),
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

    /// True if `node` would accept a leadership.
    pub fn may_lead(&self, node: u64) -> bool {
        self.connected(node) && self.disk_of(node) != Some(DiskState::Stalled)
    }
}
