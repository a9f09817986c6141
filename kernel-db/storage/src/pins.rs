//! The moments that a state store keeps readable beyond its history window.
//!
//! A **pin** is a commit stamp. The store retains exactly the versions that a read at that stamp
//! sees. The pins are a replicated row, so a rebuilt replica has them too.
//!
//! A replica expires history by its own clock, and may apply the row long after it was written. A
//! new stamp is therefore pinned in two steps. The first writes the row with `is_open`, which stops
//! all expiry. The stamp is chosen after that, and the second step adds it.
//!
//! An **amendment** changes what one pin sees under one key. It is written as a row, but the store
//! keeps it among the pinned versions.

use bytes::Bytes;
use prost::Message as _;

use crate::state::UNVERSIONED_TABLE_ID;
use kernel_base::error::{Error, Result};
use kernel_base::journal::is_journal_key;

/// The row that holds the [`Pins`].
pub const PINS_KEY: &[u8] = b"\0\0\0\x02pins";
/// Stands for all pins together, in the place of a stamp.
pub const ALL_PINS: u64 = 0;
const AMENDMENT: &[u8] = b"\0\0\0\x02amend";
/// The storage ids of sequences and notifications, and of the change log.
const SEQUENCES_ID: u32 = 1;
const CHANGE_LOG_ID: u32 = 3;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Pins {
    /// Orders the writes of the row.
    #[prost(uint64, tag = "1")]
    pub version: u64,
    /// In ascending order.
    #[prost(uint64, repeated, tag = "2")]
    pub stamps: Vec<u64>,
    /// A stamp is about to be added, so no history may expire.
    #[prost(bool, tag = "3")]
    pub is_open: bool,
}

impl Pins {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        Self::decode(bytes).map_err(|error| Error::internal(format!("damaged pins: {error}")))
    }

    pub fn to_bytes(&self) -> Bytes {
        self.encode_to_vec().into()
    }

    pub fn is_empty(&self) -> bool {
        self.stamps.is_empty() && !self.is_open
    }

    pub fn contains(&self, ts: u64) -> bool {
        self.stamps.binary_search(&ts).is_ok()
    }

    /// The pins that see a version of `key` which was current from `start` until just before `end`.
    pub(crate) fn seeing(&self, key: &[u8], start: u64, end: u64) -> &[u64] {
        let first = self.stamps.partition_point(|ts| *ts < start);
        let behind = self.stamps.partition_point(|ts| *ts < end);
        match first < behind && is_pinnable(key) {
            true => &self.stamps[first..behind],
            false => &[],
        }
    }
}

/// False for the keys whose old versions no pin retains: provenance events, notifications,
/// sequences, branches and the change log. They are the kernel's own, and may hold copies of erased
/// values.
pub fn is_pinnable(key: &[u8]) -> bool {
    let table = key.first_chunk().map(|id| u32::from_be_bytes(*id));
    !matches!(
        table,
        Some(SEQUENCES_ID | UNVERSIONED_TABLE_ID | CHANGE_LOG_ID)
    ) && !is_journal_key(key)
        && !kernel_base::branch::is_branch_key(key)
}

/// From now on the pin `ts` sees `value` under `key`, or no row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Amendment {
    pub ts: u64,
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl Amendment {
    /// The row that makes every replica apply it. `nonce` must differ from that of an earlier
    /// amendment of the key, because a leader logs no write that changes nothing.
    pub fn to_row(&self, nonce: u64) -> (Bytes, Bytes) {
        let key = [AMENDMENT, &self.ts.to_be_bytes(), &self.key].concat();
        let head = [&nonce.to_be_bytes()[..], &[u8::from(self.value.is_some())]].concat();
        let value = [&head[..], self.value.as_deref().unwrap_or_default()].concat();
        (key.into(), value.into())
    }

    pub(crate) fn is_key(key: &[u8]) -> bool {
        key.starts_with(AMENDMENT)
    }

    /// None for any other row.
    pub(crate) fn of_row(key: &Bytes, value: &Bytes) -> Option<Self> {
        let (ts, own) = key.strip_prefix(AMENDMENT)?.split_first_chunk()?;
        let (is_present, row) = value.get(8..)?.split_first()?;
        Some(Self {
            ts: u64::from_be_bytes(*ts),
            key: key.slice_ref(own),
            value: (*is_present == 1).then(|| value.slice_ref(row)),
        })
    }
}
