//! Turns a backup and its later changes into the backup of a later moment.
//!
//! The command merges them itself, so the nodes load one value for each key, as from any backup. The
//! catalogue is rows too. Its state at that moment decides which keys belong to a table, so a rewrite,
//! a rollback or a repartitioning needs no rule of its own.

mod spool;

use std::collections::BTreeMap;

use dbos_operation::{Failure, Progress, Result};
use kernel_api::records::changes::Change;
use kernel_api::records::{Record, Records};

use crate::chunks::Chunker;
use crate::manifest::{Reader, time};
use crate::store::Store;
use crate::verify::read_catalogue;
use crate::{Catalogues, Selection, segments};
use spool::{BASE, Spool};

/// The storage id of the catalogue's rows.
const CATALOGUE: [u8; 4] = [0; 4];

/// The changes between a backup and the wanted moment.
struct Changes {
    catalogue: BTreeMap<Vec<u8>, Vec<u8>>,
    rows: Spool,
    /// When each range of keys was last deleted.
    deleted: BTreeMap<(Vec<u8>, Vec<u8>), u64>,
}

impl Changes {
    fn add(&mut self, stamp: u64, change: Change<'_>) -> Result<()> {
        match change {
            Change::Put { key, value } if key.starts_with(&CATALOGUE) => {
                self.catalogue.insert(key.into(), value.into());
            }
            Change::Delete { key } if key.starts_with(&CATALOGUE) => {
                self.catalogue.remove(key);
            }
            Change::Put { key, value } => self.rows.add(stamp, key, Some(value))?,
            Change::Delete { key } => self.rows.add(stamp, key, None)?,
            Change::DeleteRange { from, to } => {
                let last = self.deleted.entry((from.into(), to.into())).or_default();
                *last = stamp.max(*last);
            }
            Change::Stamp(_) | Change::Purge => {}
        }
        Ok(())
    }

    fn read(store: &Store, manifest: &Reader<'_>, to: i64) -> Result<Self> {
        let mut changes = Self {
            catalogue: BTreeMap::new(),
            rows: Spool::new()?,
            deleted: BTreeMap::new(),
        };
        let progress = Progress::start("reading changes");
        for chunk in &manifest.unlisted {
            for record in Records(&chunk.load(store)?) {
                let Record { key, value, .. } = record.map_err(Failure::new)?;
                changes.add(BASE, Change::Put { key, value })?;
            }
        }
        let backup = &manifest.summary;
        let continued = backup
            .continued
            .ok_or_else(|| Failure::new(format!("{backup} is not continuous")))?;
        let (period, mut stamp) = (backup.stamp + 1..=to, BASE);
        segments::walk(store, continued, to, &mut |segment| {
            for change in Change::decode_all(&segment.changes) {
                match change.map_err(Failure::new)? {
                    Change::Stamp(ts) => stamp = ts,
                    change if period.contains(&stamp.cast_signed()) => {
                        changes.add(stamp, change)?
                    }
                    _ => {}
                }
            }
            progress.update(format!(
                "reading changes: at {}",
                time(segment.header.covered)
            ));
            Ok(())
        })?;
        Ok(changes)
    }
}

pub struct Replay {
    /// Of the wanted moment.
    pub catalogue: Vec<u8>,
    changes: Changes,
    selection: Box<dyn Selection>,
    chunker: Chunker,
    /// Chunks of records that are ready to be loaded.
    ready: Vec<Vec<u8>>,
}

impl Replay {
    /// Reads and checks all changes after the backup, up to the stamp `to`.
    pub fn new(store: &Store, number: u32, to: i64, catalogues: &dyn Catalogues) -> Result<Self> {
        let manifest = Reader::open(store, number)?.finish()?;
        let (_, next_id) = read_catalogue(store, &manifest.catalogue, catalogues)?;
        let mut changes = Changes::read(store, &manifest, to)?;
        let (catalogue, selection) = catalogues
            .rebuild(&changes.catalogue, next_id)
            .map_err(Failure::new)?;
        // Nearly all ranges are those of dropped tables.
        changes
            .deleted
            .retain(|(from, to), _| selection.seek(from).is_some_and(|key| key < *to));
        Ok(Self {
            catalogue,
            changes,
            selection,
            chunker: Chunker::default(),
            ready: Vec::new(),
        })
    }

    /// Takes a chunk of the backup. Returns chunks of unchanged records.
    pub fn unchanged(&mut self, records: &[u8]) -> Result<Vec<Vec<u8>>> {
        for record in Records(records) {
            let Record { key, value, .. } = record.map_err(Failure::new)?;
            if self.changes.rows.may_contain(key) {
                self.changes.rows.add(BASE, key, Some(value))?;
            } else {
                self.emit(BASE, key, value)?;
            }
        }
        Ok(std::mem::take(&mut self.ready))
    }

    /// After the backup's last chunk: returns chunks of changed records, and none at the end.
    pub fn changed(&mut self) -> Result<Option<Vec<Vec<u8>>>> {
        let Some(versions) = self.changes.rows.pop()? else {
            return Ok(None);
        };
        for (key, (stamp, value)) in versions {
            if let Some(value) = value {
                self.emit(stamp, &key, &value)?;
            }
        }
        Ok(Some(std::mem::take(&mut self.ready)))
    }

    /// The last chunks.
    pub fn finish(mut self) -> Vec<Vec<u8>> {
        self.chunker
            .take()
            .into_iter()
            .chain([self.selection.counter_records()])
            .collect()
    }

    fn emit(&mut self, stamp: u64, key: &[u8], value: &[u8]) -> Result<()> {
        let mut ranges = self.changes.deleted.iter();
        if ranges.any(|((from, to), at)| stamp < *at && (&from[..]..&to[..]).contains(&key)) {
            return Ok(());
        }
        let selected = self
            .selection
            .select(Record {
                slot: 0,
                key,
                value,
            })
            .map_err(Failure::new)?;
        self.ready
            .extend(selected.and_then(|record| self.chunker.push(record)));
        Ok(())
    }
}
