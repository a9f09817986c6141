//! The connections of a node with several event loops.
//!
//! One loop accepts every connection and reads its startup message. It then moves the socket to the
//! loop that serves it for the rest of its life. Pids, cancel keys and the connection limit are
//! shared by all loops.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{Bytes, BytesMut};
use pg_wire::StdSocket;
use subtle::ConstantTimeEq;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::startup::Hello;
use kernel_base::error::{Error, Result};
use kernel_sql_types::errors::invalid_setting;

/// The startup option that names the partition whose loop is to serve the connection.
pub const PARTITION: &str = "dbos_client.partition";

/// What the accepting loop sends to a serving loop. The connection limit bounds their number.
pub enum Transfer {
    Client(StdSocket, Box<Arrival>),
    /// A cancel request with the right key for this pid. Its socket closes once it is handled.
    Cancel(i32, Option<StdSocket>, Seat),
}

/// A connection whose startup message has been read.
pub struct Arrival {
    pub hello: Hello,
    pub peer: String,
    /// What the client sent after the startup message.
    pub input: BytesMut,
    pub seat: Seat,
}

pub struct Dispatcher {
    queues: Vec<UnboundedSender<Transfer>>,
    /// The loop of each partition.
    owners: Vec<usize>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Open sockets, including those that are still in their startup.
    sockets: usize,
    /// The connections of each loop.
    connections: Vec<usize>,
    last_pid: i32,
    /// The cancel key and the loop of each pid.
    keys: HashMap<i32, (Bytes, usize)>,
}

/// One socket's share of the [`Dispatcher`]'s state. Dropping it frees the share.
pub struct Seat {
    dispatcher: Arc<Dispatcher>,
    event_loop: Option<usize>,
    pid: Option<i32>,
}

impl Dispatcher {
    /// Also returns the queue of each loop.
    pub fn new(loops: usize, owners: &[usize]) -> (Arc<Self>, Vec<UnboundedReceiver<Transfer>>) {
        let (queues, receivers) = (0..loops).map(|_| unbounded_channel()).unzip();
        let dispatcher = Self {
            queues,
            owners: owners.to_vec(),
            state: Mutex::new(State {
                connections: vec![0; loops],
                ..State::default()
            }),
        };
        (Arc::new(dispatcher), receivers)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `None` if `sockets_max` sockets are open.
    pub fn seat(self: &Arc<Self>, sockets_max: usize) -> Option<Seat> {
        let mut state = self.state();
        (state.sockets < sockets_max).then(|| {
            state.sockets += 1;
            Seat {
                dispatcher: Arc::clone(self),
                event_loop: None,
                pid: None,
            }
        })
    }

    /// A loop that has stopped drops the transfer, which closes its socket.
    pub fn send(&self, event_loop: usize, transfer: Transfer) {
        let _ = self.queues[event_loop].send(transfer);
    }

    /// The loop that serves `pid`, if `secret` is its cancel key.
    pub fn loop_of(&self, pid: i32, secret: &[u8]) -> Option<usize> {
        let state = self.state();
        let (key, event_loop) = state.keys.get(&pid)?;
        bool::from(key.ct_eq(secret)).then_some(*event_loop)
    }
}

impl Seat {
    /// Chooses the loop of `partition`, or without one the loop with the fewest connections.
    pub fn assign(&mut self, partition: Option<u32>) -> Result<usize> {
        let owners = &self.dispatcher.owners;
        let mut state = self.dispatcher.state();
        let event_loop = match partition {
            Some(partition) => *owners.get(partition as usize).ok_or_else(|| {
                invalid_partition(&partition.to_string())
                    .detail(format!("a cluster has at most {} partitions", owners.len()))
            })?,
            None => (0..state.connections.len())
                .min_by_key(|index| state.connections[*index])
                .unwrap_or(0),
        };
        state.connections[event_loop] += 1;
        self.event_loop = Some(event_loop);
        Ok(event_loop)
    }

    /// Takes a free pid for this cancel key. `None` if the node has `connections_max` connections.
    pub fn register(
        &mut self,
        secret: Bytes,
        pids: &RangeInclusive<i32>,
        connections_max: usize,
    ) -> Option<i32> {
        let mut state = self.dispatcher.state();
        while self.pid.is_none() && state.keys.len() < connections_max {
            let next = state.last_pid.checked_add(1);
            let pid = (next.filter(|pid| pids.contains(pid))).unwrap_or(*pids.start());
            state.last_pid = pid;
            self.pid = Some(pid).filter(|pid| !state.keys.contains_key(pid));
        }
        state
            .keys
            .insert(self.pid?, (secret, self.event_loop.unwrap_or(0)));
        self.pid
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = self.dispatcher.state();
        state.sockets -= 1;
        if let Some(event_loop) = self.event_loop {
            state.connections[event_loop] -= 1;
        }
        if let Some(pid) = self.pid {
            state.keys.remove(&pid);
        }
    }
}

pub fn invalid_partition(value: &str) -> Error {
    invalid_setting(PARTITION, value).hint("use a partition_id of dbos.partitions")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_goes_to_its_partition_or_to_the_least_loaded_loop() {
        let (dispatcher, _queues) = Dispatcher::new(2, &[0, 1, 0]);
        let mut seats: Vec<Seat> = std::iter::from_fn(|| dispatcher.seat(5)).collect();
        let wanted = [Some(0), Some(2), None, None, None];
        let loops = seats
            .iter_mut()
            .zip(wanted)
            .map(|(s, p)| s.assign(p).unwrap());
        assert_eq!(loops.collect::<Vec<_>>(), [0, 0, 1, 1, 0]);
        seats.remove(2);
        let mut seat = dispatcher.seat(5).unwrap();
        assert_eq!(seat.assign(Some(3)).unwrap_err().sqlstate(), "22023");
        assert_eq!(seat.assign(None).unwrap(), 1);
    }

    #[test]
    fn pids_and_cancel_keys_are_shared_by_the_loops() {
        let (dispatcher, _queues) = Dispatcher::new(2, &[0, 1]);
        let connect = |partition, secret: &'static str| {
            let mut seat = dispatcher.seat(10).unwrap();
            seat.assign(Some(partition)).unwrap();
            (seat.register(secret.into(), &(7..=8), 2), seat)
        };
        let (first, second) = (connect(0, "a"), connect(1, "b"));
        assert_eq!((first.0, second.0), (Some(7), Some(8)));
        assert_eq!(connect(0, "c").0, None);
        assert_eq!(dispatcher.loop_of(8, b"b"), Some(1));
        assert_eq!(dispatcher.loop_of(8, b"a"), None);
        drop(second);
        assert_eq!(dispatcher.loop_of(8, b"b"), None);
        assert_eq!(connect(0, "d").0, Some(8));
    }
}
