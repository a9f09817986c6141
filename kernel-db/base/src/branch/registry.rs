//! The list of branches, and the fence that ends one.
//!
//! Every partition has a **marker** for each open branch. A transaction that writes in a branch holds
//! one marker FOR KEY SHARE until it commits. A merge or a drop locks and deletes all of them. So it
//! waits for the writers that have begun, and later ones fail (I14).
//!
//! | Key after the storage id and two zero bytes | Partition | Value |
//! |---|---|---|
//! | `n`, name | 0 | the [`Record`] of an open branch |
//! | `e`, number (u32) | 0 | the record of an ended branch whose delta is not deleted yet |
//! | `k`, number, id (u64), a [`Mark`] | 0 | empty |
//! | `m`, number, partition (u16) | each | the branch's id (u64), and 1 if the branch is full |
//! | `o`, number, oid (u32) | 0 | an object that the branch has changed; empty if it is dropped |
//! | `r`, number, reader (u64) | 0 | empty: see [`super::reads`] |

use bytes::Bytes;
use prost::Message as _;

use super::{Branch, Pages, damaged, ended, successor};
use crate::error::{Error, Result};
use crate::transaction::{Purpose, Scan, Slot, Store};

pub const REGISTRY_ID: u32 = 0x7fff_0002;
/// The slot of all rows but the markers.
pub const HOME: Option<Slot> = Some(0);
/// The expiry of a branch that lasts until it is merged or dropped.
pub const NEVER: i64 = i64::MAX;

/// The first byte of a key.
#[derive(Clone, Copy)]
#[repr(u8)]
pub enum Kind {
    Open = b'n',
    Ended = b'e',
    Mark = b'k',
    Marker = b'm',
    Object = b'o',
    Reader = b'r',
}

/// A fact that changes how a branch is merged. A mark is never removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Mark {
    /// A program has taken a lock in the branch, or has run a serializable transaction.
    Locks = b'l',
    /// The branch is that of an atomic job. Its merge is serializable if it has taken locks.
    Atomic = b'a',
    /// Its merge is always serializable.
    Serializable = b's',
    /// A rebase has found that the trunk has changed something that the branch had read.
    StaleReads = b'x',
}

impl Mark {
    /// True of the marks that the branch of an atomic job gets when its command has succeeded.
    pub fn is_of_job(self) -> bool {
        matches!(self, Self::Atomic | Self::Serializable)
    }

    fn key(self, branch: Branch) -> Bytes {
        let rest = [&branch.id.to_be_bytes()[..], &[self as u8]].concat();
        Kind::Mark.key_of(branch, &rest)
    }

    pub fn set(self, branch: Branch, store: &mut dyn Store) -> Result<()> {
        store.put(&self.key(branch), Bytes::new(), HOME)
    }

    pub fn all_of(branch: Branch, store: &mut dyn Store) -> Result<Vec<Self>> {
        let rows = Kind::Mark.rows_of(branch, store)?;
        let all = [
            Self::Locks,
            Self::Atomic,
            Self::Serializable,
            Self::StaleReads,
        ];
        let is_set = |mark: &Self| rows.iter().any(|(key, _)| *key == mark.key(branch));
        Ok(all.into_iter().filter(is_set).collect())
    }
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Record {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "2")]
    pub branch: Branch,
    /// The oid of a role.
    #[prost(uint32, tag = "3")]
    pub owner: u32,
    #[prost(int64, tag = "4")]
    pub created_us: i64,
    /// [`NEVER`] unless its creator has chosen a lifetime. For an ended branch, when it has ended.
    #[prost(int64, tag = "5")]
    pub expires_us: i64,
    /// The schema version of the base.
    #[prost(uint64, tag = "6")]
    pub schema_version: u64,
    /// False in a record from the time when every branch had an expiry: see [`super::released`].
    #[prost(bool, tag = "15")]
    pub is_expiry_chosen: bool,
}

impl Kind {
    fn key(self, rest: &[u8]) -> Vec<u8> {
        [&REGISTRY_ID.to_be_bytes()[..], &[0, 0, self as u8], rest].concat()
    }

    pub fn key_of(self, branch: Branch, rest: &[u8]) -> Bytes {
        self.key(&[&branch.number.to_be_bytes(), rest].concat())
            .into()
    }

    /// The bounds of the keys of all branches.
    pub fn bounds(self) -> (Vec<u8>, Vec<u8>) {
        (self.key(&[]), self.key(&[0xff]))
    }

    /// The rows of one branch.
    pub fn rows_of(self, branch: Branch, store: &mut dyn Store) -> Result<Vec<(Bytes, Bytes)>> {
        let start = |number: u32| self.key(&number.to_be_bytes());
        Pages::new((start(branch.number), start(branch.number + 1)), HOME).collect(store)
    }

    /// For `Open` and `Ended`.
    pub fn records(self, store: &mut dyn Store) -> Result<Vec<Record>> {
        let ((from, to), mut rows) = (self.bounds(), Vec::new());
        store.scan(Scan::forward(&from, &to, 1 << 16, HOME), &mut rows)?;
        rows.iter()
            .map(|(_, row)| Record::from_bytes(row))
            .collect()
    }
}

impl Record {
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let record = Self::decode(bytes).map_err(|_| damaged())?;
        Ok(super::released::without_default_expiry(record))
    }

    pub fn key(name: &str) -> Bytes {
        Kind::Open.key(name.as_bytes()).into()
    }

    /// 42704 if no open branch has the name.
    pub fn find(name: &str, store: &mut dyn Store) -> Result<Self> {
        let missing = || {
            let message = format!("branch \"{name}\" does not exist");
            Error::new(sqlstate::UNDEFINED_OBJECT, message)
                .hint("`dbos branch list` shows the names")
        };
        Self::from_bytes(&store.get(&Self::key(name), HOME)?.ok_or_else(missing)?)
    }

    /// Opens the branch. 42710 if its name is taken, and 40001 if its number is.
    pub fn insert(&self, store: &mut dyn Store) -> Result<()> {
        let branch = self.branch;
        let (name, ended) = (Self::key(&self.name), Kind::Ended.key_of(branch, &[]));
        let mut keys = vec![(name.clone(), HOME), (ended, HOME)];
        keys.extend(branch.slots().map(|slot| branch.marker(slot)));
        store.announce(Purpose::Write, &keys, &[])?;
        if !store.insert(&name, self.encode_to_vec().into(), HOME)? {
            let message = format!("branch \"{}\" already exists", self.name);
            return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
        }
        for (key, slot) in &keys[1..] {
            if store.get_to_write(key, *slot)?.is_some() {
                let message = "another branch was created at the same time";
                return Err(Error::retry(sqlstate::SERIALIZATION_FAILURE, message));
            }
        }
        branch.write_markers(false, store)
    }

    /// Ends the branch at `wall_us`, after [`Branch::fence`].
    pub fn end(&self, wall_us: i64, store: &mut dyn Store) -> Result<()> {
        for (key, slot) in self.branch.slots().map(|slot| self.branch.marker(slot)) {
            store.delete(&key, slot)?;
        }
        store.delete(&Self::key(&self.name), HOME)?;
        let ended = Self {
            expires_us: wall_us,
            is_expiry_chosen: true,
            ..self.clone()
        };
        let key = Kind::Ended.key_of(self.branch, &[]);
        store.put(&key, ended.encode_to_vec().into(), HOME)
    }

    /// Ends the branch, and gives its name, its owner and its times to `successor`. Both must be
    /// fenced.
    pub fn replace(&self, successor: &Self, wall_us: i64, store: &mut dyn Store) -> Result<()> {
        self.end(wall_us, store)?;
        store.delete(&Self::key(&successor.name), HOME)?;
        let record = Self {
            branch: successor.branch,
            schema_version: successor.schema_version,
            ..self.clone()
        };
        store.put(&Self::key(&self.name), record.encode_to_vec().into(), HOME)
    }
}

impl Branch {
    /// The key and the slot of the marker in the partition of `slot`.
    pub fn marker(self, slot: Slot) -> (Bytes, Option<Slot>) {
        let partition = (u32::from(slot) % self.partitions.max(1)) as Slot;
        (
            Kind::Marker.key_of(self, &partition.to_be_bytes()),
            Some(partition),
        )
    }

    /// Fails unless `marker` is this branch's. Returns true if the branch is full.
    pub fn check_marker(self, marker: Option<&[u8]>) -> Result<bool> {
        let rest = marker.and_then(|own| own.strip_prefix(&self.id.to_be_bytes()));
        rest.map(|rest| rest == [1]).ok_or_else(ended)
    }

    /// Keeps the branch from ending before this transaction does. Returns true if it is full.
    pub fn hold(self, slot: Slot, store: &mut dyn Store) -> Result<bool> {
        let marker = store.get_referenced(&[self.marker(slot)])?.pop().flatten();
        self.check_marker(marker.as_deref())
    }

    /// I14: waits for the branch's writers, and keeps new ones out until this transaction ends.
    pub fn fence(self, store: &mut dyn Store) -> Result<()> {
        // Unlike the lock of a write, that of a range also excludes FOR KEY SHARE.
        let range = |(key, slot): (Bytes, _)| Pages::new((key.to_vec(), successor(&key)), slot);
        let ranges = Vec::from_iter(self.slots().map(|slot| range(self.marker(slot))));
        let scans = Vec::from_iter(ranges.iter().map(Pages::scan));
        store.announce(Purpose::Write, &[], &scans)?;
        for scan in scans {
            let mut found = Vec::new();
            store.scan_for(Purpose::Write, scan, &mut found)?;
            self.check_marker(found.first().map(|(_, marker)| &marker[..]))?;
        }
        Ok(())
    }

    pub fn write_markers(self, is_full: bool, store: &mut dyn Store) -> Result<()> {
        let value = Bytes::from([&self.id.to_be_bytes()[..], &[is_full.into()]].concat());
        let mut markers = self.slots().map(|slot| self.marker(slot));
        markers.try_for_each(|(key, slot)| store.put(&key, value.clone(), slot))
    }
}
