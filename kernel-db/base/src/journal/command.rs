//! The journal's control row, and the commands that change a journal outside of any transaction.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::{Message, Oneof};

use super::{COMMAND, Writers, damaged, key};
use crate::error::{Error, Result};
use crate::transaction::{Store, Transaction, TxnEnv};

const CONSUMERS_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 128;

#[derive(Clone, PartialEq, Message)]
pub struct Control {
    /// The `position` and `bytes` of the last page that was removed.
    #[prost(uint64, tag = "1")]
    pub trimmed_position: u64,
    #[prost(uint64, tag = "2")]
    pub trimmed_bytes: u64,
    /// The `ts` of that page. No removed event is later.
    #[prost(uint64, tag = "8")]
    pub trimmed_ts: u64,
    /// Writes to captured tables are refused.
    #[prost(bool, tag = "3")]
    pub is_full: bool,
    /// The last position that each consumer has acknowledged.
    #[prost(btree_map = "string, uint64", tag = "4")]
    pub consumers: BTreeMap<String, u64>,
    /// The number of [`Rewrite`] commands so far.
    #[prost(uint64, tag = "6")]
    pub rewrites: u64,
    /// A stored row may lack this field. Read it through [`Control::removed_writers`].
    #[prost(message, optional, tag = "20")]
    writers: Option<Writers>,
}

impl Control {
    pub fn from_bytes(bytes: Bytes) -> Result<Self> {
        Self::decode(bytes).map_err(|_| damaged())
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    /// The last position that no consumer needs.
    pub fn acknowledged(&self) -> u64 {
        self.consumers.values().copied().min().unwrap_or(u64::MAX)
    }

    /// Registers a new consumer. A position never goes back. `head` is the last position.
    pub fn acknowledge(&mut self, ack: Acknowledge, head: u64) -> Result<()> {
        if ack.consumer.is_empty() || ack.consumer.len() > NAME_BYTES_MAX {
            let message = format!("a consumer's name must have 1 to {NAME_BYTES_MAX} bytes");
            return Err(Error::invalid_parameter(message));
        } else if ack.position > head {
            let message = format!("position {} is after the last one, {head}", ack.position);
            return Err(Error::invalid_parameter(message));
        } else if self.consumers.len() >= CONSUMERS_MAX
            && !self.consumers.contains_key(&ack.consumer)
        {
            let message = format!("provenance events can have at most {CONSUMERS_MAX} consumers");
            return Err(Error::limit_exceeded(message).hint("drop a consumer that is not used"));
        }
        let position = self.consumers.entry(ack.consumer).or_default();
        *position = ack.position.max(self.trimmed_position).max(*position);
        Ok(())
    }

    /// Whose writes the removed pages had.
    pub fn removed_writers(&self) -> Writers {
        self.writers.clone().unwrap_or_else(|| Writers {
            known: Vec::new(),
            unknown_ts: self.trimmed_ts,
        })
    }

    /// Returns how many events the slowest consumer has lost.
    pub fn trim(&mut self, trim: &Trim) -> u64 {
        let lost = trim.position.saturating_sub(self.acknowledged());
        if trim.position > self.trimmed_position {
            self.writers = trim.writers.as_ref().map(|added| {
                let mut all = self.removed_writers();
                all.unknown_ts = all.unknown_ts.max(added.unknown_ts);
                all.add(added.known.iter().cloned());
                all
            });
        }
        self.trimmed_position = self.trimmed_position.max(trim.position);
        self.trimmed_bytes = self.trimmed_bytes.max(trim.bytes);
        self.trimmed_ts = self.trimmed_ts.max(trim.ts);
        self.is_full = trim.is_full;
        for position in self.consumers.values_mut() {
            *position = trim.position.max(*position);
        }
        lost
    }
}

/// A transaction that may be repeated. Only [`Action::AddReads`] then has its effect twice.
#[derive(Clone, PartialEq, Message)]
pub struct Command {
    #[prost(oneof = "Action", tags = "1, 2, 3, 4, 5")]
    pub action: Option<Action>,
}

#[derive(Clone, PartialEq, Oneof)]
pub enum Action {
    /// An encoded page of the events of reads that ran at a gateway.
    #[prost(bytes = "bytes", tag = "1")]
    AddReads(Bytes),
    #[prost(message, tag = "2")]
    Acknowledge(Acknowledge),
    #[prost(string, tag = "3")]
    DropConsumer(String),
    #[prost(message, tag = "4")]
    Trim(Trim),
    #[prost(message, tag = "5")]
    Rewrite(Rewrite),
}

/// Replaces pages by others with the same positions.
#[derive(Clone, PartialEq, Message)]
pub struct Rewrite {
    /// [`Control::rewrites`] when the pages were read. The leader refuses the command if that has
    /// changed, because it could bring back what another one has erased.
    #[prost(uint64, tag = "1")]
    pub earlier_rewrites: u64,
    /// In the order of their keys.
    #[prost(message, repeated, tag = "2")]
    pub pages: Vec<RewrittenPage>,
}

#[derive(Clone, PartialEq, Message)]
pub struct RewrittenPage {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub struct Acknowledge {
    #[prost(string, tag = "1")]
    pub consumer: String,
    #[prost(uint64, tag = "2")]
    pub position: u64,
}

/// Removes the pages up to the one that ends here.
#[derive(Clone, PartialEq, Message)]
pub struct Trim {
    #[prost(uint64, tag = "1")]
    pub position: u64,
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
    #[prost(bool, tag = "3")]
    pub is_full: bool,
    #[prost(uint64, tag = "4")]
    pub ts: u64,
    /// Whose writes those pages have. None if that is not known.
    #[prost(message, optional, tag = "20")]
    pub writers: Option<Writers>,
}

impl Command {
    pub fn new(action: Action) -> Self {
        Self {
            action: Some(action),
        }
    }

    pub fn from_bytes(bytes: Bytes) -> Result<Self> {
        Self::decode(bytes).map_err(|e| Error::internal(format!("a journal's command: {e}")))
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }
}

impl Transaction for Command {
    fn run(&self, store: &mut dyn Store, _: &mut TxnEnv) -> Result<Bytes> {
        store.put(&key(COMMAND, &[]), self.to_bytes(), None)?;
        Ok(Bytes::new())
    }

    fn label(&self) -> &str {
        "maintain provenance"
    }
}
