//! Copies a surviving node, and applies all of its log to the copy.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::error::Result;
use kernel_replication::partition::apply::{self, ApplyJob};
use kernel_storage::format::Identity;
use kernel_storage::{LogStore, StateSnapshot, StateStore, UNVERSIONED_TABLE_ID, Versioned};
use raft::eraftpb::EntryType;

use super::evidence::Evidence;
use crate::disk::datadir::{self, DataDir};
use crate::files::io_error;
use crate::peers::versions::StoredVersions;
use crate::storage;
use crate::{Durability, NodeConfig, State};

const READ_BYTES: u64 = 4 << 20;
/// Rows that are in memory at once.
pub const STEP_ROWS: usize = 256;

/// The copy of a replica, with its whole log applied.
pub struct Replica {
    pub group: u32,
    pub node: u64,
    pub store: State,
    pub evidence: Evidence,
}

impl Replica {
    /// The versioned keys that have changed after `ts`. 72000 if that history is gone.
    pub fn changed_after(&self, ts: u64) -> Result<BTreeSet<Bytes>> {
        let mut keys = BTreeSet::new();
        if self.store.meta().last_ts <= ts {
            return Ok(keys);
        }
        let mut cursor = Bytes::new();
        loop {
            let mut versions = Vec::new();
            self.store
                .ended_after(ts, &cursor, STEP_ROWS, &mut versions)?;
            let Some(last) = versions.last() else { break };
            cursor = last.cursor(ts);
            keys.extend(
                versions
                    .iter()
                    .map(|version| Bytes::copy_from_slice(&version.key)),
            );
        }
        self.each_row(&[], |key, row| {
            if row.ts > ts {
                keys.insert(Bytes::copy_from_slice(key));
            }
            Ok(())
        })?;
        keys.retain(|key| !key.starts_with(&UNVERSIONED_TABLE_ID.to_be_bytes()));
        Ok(keys)
    }

    /// Visits the current rows whose keys begin with `prefix`.
    pub fn each_row(
        &self,
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], &Versioned) -> Result<()>,
    ) -> Result<()> {
        let (mut from, to) = (prefix.to_vec(), [prefix, &[0xff; 8]].concat());
        loop {
            let mut rows = Vec::new();
            self.store.scan(&from, &to, false, STEP_ROWS, &mut rows)?;
            let Some((last, _)) = rows.last() else {
                return Ok(());
            };
            from = [&last[..], &[0]].concat();
            rows.iter().try_for_each(|(key, row)| visit(key, row))?;
        }
    }
}

pub fn state_dir(data_dir: &Path, group: u32) -> PathBuf {
    datadir::states(data_dir).join(group.to_string())
}

/// Opens a log without preallocating files.
pub fn open_log(config: &NodeConfig, dir: &DataDir) -> Result<Arc<dyn LogStore>> {
    let config = NodeConfig {
        durability: Durability::Memory,
        ..config.clone()
    };
    let identity = Identity {
        cluster: config.cluster_number(),
        number: config.node_id as u32,
    };
    storage::open_log(&config, &dir.log(), identity)
}

/// Returns the node's replicas of `groups`, except those that are damaged or never received an entry.
pub fn replay(
    config: &NodeConfig,
    copy: &Path,
    groups: RangeInclusive<u32>,
) -> Result<Vec<Replica>> {
    let original = DataDir::open(config)?;
    copy_tree(original.path(), copy).map_err(|error| io_error("copy", original.path(), &error))?;
    let dir = DataDir::open(&NodeConfig {
        data_dir: copy.into(),
        ..config.clone()
    })?;
    // A node with a damaged list of nodes does not start, so it must not count towards a majority.
    dir.topology()?;
    // Applying the log writes this program's formats, so the copy needs its floor first.
    StoredVersions::open(copy)?;
    let rocks = storage::shared(config);
    let log = storage::with_segments(open_log(config, &dir)?, &rocks)?;
    let log: Arc<dyn LogStore> = storage::with_overflow(log, config, &dir)?;
    let mut replicas = Vec::new();
    for group in groups.filter(|group| state_dir(copy, *group).exists()) {
        let identity = Identity {
            cluster: config.cluster_number(),
            number: group,
        };
        let opened = State::open(&state_dir(copy, group), &rocks, identity);
        let applied = opened.and_then(|store| Ok((apply_log(&*log, group, &store)?, store)));
        let Some((evidence, store)) = super::unless_damaged(applied)? else {
            continue;
        };
        if store.meta().applied_index > 0 {
            replicas.push(Replica {
                group,
                node: config.node_id,
                store,
                evidence,
            });
        }
    }
    Ok(replicas)
}

/// The stored commit index lags, so the entries behind it may have been acknowledged too.
fn apply_log(log: &dyn LogStore, group: u32, store: &State) -> Result<Evidence> {
    let (first, last, hard_state) = log.load(group)?;
    let meta = store.meta();
    let applied = meta.applied_index;
    // A checkpoint or a machine's crash can leave a log that does not continue the state.
    let continues = if (first..=last).contains(&applied) {
        let entries = log.entries(group, applied, applied + 1, READ_BYTES)?;
        entries
            .first()
            .is_some_and(|entry| entry.term == meta.applied_term)
    } else {
        first == applied + 1
    };
    let mut evidence = Evidence::new(&meta, continues && first == 1);
    evidence.read_records(store)?;
    let mut next = first;
    while continues && next <= last {
        let mut entries = log.entries(group, next, last + 1, READ_BYTES)?;
        next += entries.len().max(1) as u64;
        for entry in &mut entries {
            if entry.get_entry_type() != EntryType::EntryNormal {
                // The members are replaced anyway.
                entry.set_entry_type(EntryType::EntryNormal);
                entry.data.clear();
            }
            evidence.read_entry(&entry.data, entry.index <= hard_state.commit.max(applied))?;
        }
        apply::run(
            store,
            ApplyJob {
                group,
                entries,
                ..ApplyJob::default()
            },
        )?;
    }
    evidence.finish(store)?;
    Ok(evidence)
}

/// Copies a file or a directory durably.
pub fn copy_tree(from: &Path, to: &Path) -> std::io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy_tree(&from.join(&name), &to.join(&name))?;
        }
    } else if from.is_file() {
        fs::copy(from, to)?;
    } else {
        return Ok(());
    }
    File::open(to)?.sync_all()
}
