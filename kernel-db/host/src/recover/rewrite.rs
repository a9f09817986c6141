//! Takes the replicas back to the cut, and makes them the data directory of a single node.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::Path;

use bytes::Bytes;
use kernel_base::error::{Error, Result};
use kernel_base::topology::{SYSTEM, Topology};
use kernel_replication::partition::records;
use kernel_replication::txn::messages::TxnId;
use kernel_sql::schema::next_id_key;
use kernel_sql::transaction::topology_key;
use kernel_storage::{
    AppliedEntry, LogWrite, Op, PINS_KEY, PURGE_KEY, Section, StateSnapshot, StateStore,
};
use prost::Message;
use raft::eraftpb::{ConfState, Entry, HardState};

use super::cut::NO_CUT;
use super::survivor::{self, Replica, STEP_ROWS};
use super::{Recovered, ids, name, refusal, sequences};
use crate::disk::datadir::{self, DataDir};
use crate::files::io_error;
use crate::{NodeConfig, State};

/// Puts the new topology above any version that only the lost nodes knew.
const VERSION_STEP: u64 = 1_000_000;
/// Recorded as the directory of each former node. No real one has it, so the node is refused.
const NO_DISK: u64 = 0;

pub fn write(
    survivors: &[NodeConfig],
    old: &Topology,
    replicas: Vec<Replica>,
    cut: u64,
    output: &Path,
) -> Result<Vec<Recovered>> {
    let config = &survivors[0];
    let topology = Topology {
        version: old.version + VERSION_STEP,
        ..Topology::new(
            vec![config.own()?.clone()],
            old.partition_groups(),
            old.replicas as u32,
        )
    };
    let dir = create_directory(config, old, output)?;
    datadir::keep_topology(output, &topology)?;
    let log = survivor::open_log(config, &dir)?;
    let pending = replicas
        .iter()
        .flat_map(|replica| &replica.evidence.pending)
        .copied()
        .collect();
    let end = |replica: &Replica| replica.store.meta().last_ts;
    let ends: Vec<u64> = replicas.iter().map(end).collect();
    let newest = ends.iter().copied().max().unwrap_or(0);
    let members = ConfState::from((vec![config.node_id], Vec::new()));
    let members = protobuf::Message::write_to_bytes(&members)
        .map_err(|error| Error::internal(format!("cannot encode the members: {error}")))?;
    let mut recovered = Vec::new();
    let undone = replicas.iter().map(|replica| undo(replica, cut, newest));
    let undone: Vec<usize> = undone.collect::<Result<_>>()?;
    advance_sequences(&replicas, cut, newest)?;
    let next_id = ids::first_unused(&replicas)?;
    for (replica, undone_keys) in replicas.into_iter().zip(undone) {
        let (group, store) = (replica.group, &replica.store);

        let mut entry = decisions(&replica, &pending, cut)?;
        entry.members = Some(members.clone().into());
        if group == SYSTEM {
            entry
                .ops
                .push(put(topology_key(), topology.to_bytes()?.into()));
            let row = next_id.map(|id| Bytes::copy_from_slice(&id.to_be_bytes()));
            entry.ops.extend(row.map(|row| put(next_id_key(), row)));
        }
        append(store, newest, entry)?;
        if cut != NO_CUT {
            // A read between the cut and now would see the incomplete transactions.
            store.drop_history(store.meta().last_ts)?;
        }
        store.flush()?;
        log.append(vec![start_of_log(group, store)], true)?;
        recovered.push(Recovered {
            group,
            node: replica.node,
            kept_until: ends[group as usize].min(cut),
            undone_keys,
        });
        let from = store.dir().to_owned();
        drop(replica);
        fs::create_dir_all(dir.states())
            .and_then(|()| fs::rename(&from, survivor::state_dir(output, group)))
            .and_then(|()| File::open(dir.states())?.sync_all())
            .and_then(|()| File::open(output)?.sync_all())
            .map_err(|error| io_error("move", &from, &error))?;
    }
    Ok(recovered)
}

/// The directory gets a new identity, so that the former nodes refuse it too.
fn create_directory(config: &NodeConfig, old: &Topology, output: &Path) -> Result<DataDir> {
    let dir = DataDir::open(&NodeConfig {
        data_dir: output.into(),
        ..config.clone()
    })?;
    for file in ["PROTOCOL", "EVENTS", "CLOCK"] {
        let from = config.data_dir.join(file);
        survivor::copy_tree(&from, &output.join(file))
            .map_err(|error| io_error("copy", &from, &error))?;
    }
    let met = fs::read_to_string(config.data_dir.join("DISKS")).unwrap_or_default();
    let met = met
        .lines()
        .filter_map(|line| line.split(' ').next()?.parse::<u64>().ok());
    let mut former: BTreeSet<u64> = met.chain(old.nodes.iter().map(|node| node.id)).collect();
    former.remove(&config.node_id);
    let lines: Vec<String> = former
        .iter()
        .map(|node| format!("{node} {NO_DISK:016x}\n"))
        .collect();
    crate::files::write_durably(&output.join("DISKS"), &lines.concat())?;
    Ok(dir)
}

/// Gives each key its value at the cut. Returns how many have changed since.
fn undo(replica: &Replica, cut: u64, newest: u64) -> Result<usize> {
    let store = &replica.store;
    let impossible = |cause: &str| {
        let group = name(replica.group);
        refusal(&format!(
            "the replicas agree only up to stamp {cut}, but {group} {cause}"
        ))
    };
    for key in [PINS_KEY, PURGE_KEY, &records::copy_cursor_key()[..]] {
        if store.get(key)?.is_some_and(|row| row.ts > cut) {
            return Err(impossible("has a later snapshot, purge or repartitioning"));
        }
    }
    let keys = match replica.changed_after(cut) {
        Err(error) if error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => {
            return Err(impossible("no longer has that history"));
        }
        keys => Vec::from_iter(keys?),
    };
    for step in keys.chunks(STEP_ROWS) {
        let mut entry = AppliedEntry::default();
        for key in step {
            match store.get_at(key, cut)? {
                Some(row) => entry.ops.push(put(key.clone(), row.value)),
                None if store.get(key)?.is_some() => {
                    entry.ops.push(Op::Delete { key: key.clone() })
                }
                None => {}
            }
        }
        append(store, newest, entry)?;
    }
    Ok(keys.len())
}

fn advance_sequences(replicas: &[Replica], cut: u64, newest: u64) -> Result<()> {
    for (group, rows) in sequences::advanced(replicas, cut)? {
        let ops = rows.into_iter().map(|(key, row)| put(key, row.to_bytes()));
        let entry = AppliedEntry {
            ops: ops.collect(),
            ..AppliedEntry::default()
        };
        append(&replicas[group].store, newest, entry)?;
    }
    Ok(())
}

/// Leaves the decisions with which the running node resolves the `pending` parts: none after the
/// cut, and also those before it that the coordinator has already deleted.
fn decisions(replica: &Replica, pending: &BTreeSet<TxnId>, cut: u64) -> Result<AppliedEntry> {
    let mut entry = AppliedEntry::default();
    // The running node attaches the chunks again if their decision stays.
    let key = records::attached_key();
    if replica.store.get(&key)?.is_some() {
        entry.ops.push(Op::Delete { key });
    }
    for (txn, commit) in &replica.evidence.commits {
        let key = records::decision_key(*txn);
        let is_stored = replica.store.get(&key)?.is_some();
        if commit.ts > cut && is_stored {
            entry.ops.push(Op::Delete { key });
        } else if commit.ts <= cut && !is_stored && pending.contains(txn) {
            let ops = vec![put(key, commit.record.encode_to_vec().into())];
            entry.sections.push(Section { ts: commit.ts, ops });
        }
    }
    Ok(entry)
}

fn put(key: Bytes, value: Bytes) -> Op {
    Op::Put {
        key,
        value,
        fresh: false,
    }
}

/// Applies `entry` as the next one, with a timestamp above `newest`.
fn append(store: &State, newest: u64, entry: AppliedEntry) -> Result<()> {
    let meta = store.meta();
    let ts = meta.last_ts.max(newest) + 1;
    store.apply(&[AppliedEntry {
        index: meta.applied_index + 1,
        term: meta.applied_term,
        ts,
        ceiling: ts,
        ..entry
    }])
}

/// A log that is truncated up to the state, so that new members start from a checkpoint.
fn start_of_log(group: u32, store: &State) -> LogWrite {
    let meta = store.meta();
    let (index, term) = (meta.applied_index, meta.applied_term);
    LogWrite {
        group,
        entries: vec![Entry {
            index,
            term,
            ..Entry::default()
        }],
        hard_state: Some(HardState {
            term,
            commit: index,
            ..HardState::default()
        }),
        ..LogWrite::default()
    }
}
