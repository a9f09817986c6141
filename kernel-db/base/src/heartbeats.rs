//! Heartbeats that a partition's leader holds in memory, so that a client proves its life without
//! a write.
//!
//! A leader that has no heartbeat of a subject reports the time from which its record is complete.
//! The reported time is therefore never before an acknowledged heartbeat, and a new leader gives
//! every subject a full timeout. That holds as far as the nodes' clocks agree.

use std::collections::HashMap;

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::transaction::{Store, Transaction, TxnEnv};

/// A leader with this many subjects starts over, as a new leader does.
const SUBJECTS_MAX: usize = 1 << 16;

/// The sender of heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    /// The oid of a table, whose privileges guard the subject.
    pub table: u32,
    /// A partition key.
    pub key: i64,
    pub id: i64,
}

/// Asks for the time of a subject's last heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request {
    pub subject: Subject,
    /// The request is itself a heartbeat.
    pub is_heartbeat: bool,
    /// The number of partitions after the last repartitioning, or 0 before the first.
    pub grown_to: u32,
}

/// The record of one leader.
#[derive(Debug, Default)]
pub struct Heartbeats {
    /// Every heartbeat after this time is in `last_us`.
    complete_from_us: i64,
    grown_to: u32,
    last_us: HashMap<Subject, i64>,
}

impl Heartbeats {
    pub fn starting_at(now_us: i64) -> Self {
        Self {
            complete_from_us: now_us,
            ..Self::default()
        }
    }

    /// Returns microseconds since the epoch.
    pub fn serve(&mut self, request: Request, now_us: i64) -> i64 {
        // A repartitioning brings subjects whose heartbeats another leader has received.
        if request.grown_to > self.grown_to || self.last_us.len() >= SUBJECTS_MAX {
            self.grown_to = self.grown_to.max(request.grown_to);
            self.complete_from_us = now_us;
            self.last_us = HashMap::new();
        }
        if request.is_heartbeat {
            self.last_us.insert(request.subject, now_us);
        }
        let last_us = self.last_us.get(&request.subject);
        last_us.copied().unwrap_or(self.complete_from_us)
    }
}

impl Transaction for Request {
    /// The reply is the time, in little-endian order.
    fn run(&self, store: &mut dyn Store, env: &mut TxnEnv) -> Result<Bytes> {
        let heartbeats = store.heartbeats();
        let heartbeats = heartbeats.ok_or_else(|| Error::internal("no leader has this store"))?;
        let last_us = heartbeats.serve(*self, env.wall_us);
        Ok(Bytes::copy_from_slice(&last_us.to_le_bytes()))
    }

    fn read_only(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(id: i64, is_heartbeat: bool, grown_to: u32) -> Request {
        let subject = Subject {
            table: 1,
            key: 0,
            id,
        };
        Request {
            subject,
            is_heartbeat,
            grown_to,
        }
    }

    #[test]
    fn a_lost_heartbeat_counts_as_sent_when_it_was_lost() {
        let mut leader = Heartbeats::starting_at(10);
        assert_eq!(leader.serve(request(1, false, 0), 20), 10);
        assert_eq!(leader.serve(request(1, true, 0), 30), 30);
        assert_eq!(leader.serve(request(1, false, 0), 40), 30);
        assert_eq!(leader.serve(request(2, false, 8), 50), 50);
        assert_eq!(leader.serve(request(2, false, 0), 60), 50);
        for id in 1..=SUBJECTS_MAX as i64 {
            leader.serve(request(id, true, 8), 70);
        }
        assert_eq!(leader.serve(request(1, false, 8), 80), 80);
        assert!(leader.last_us.is_empty());
    }
}
