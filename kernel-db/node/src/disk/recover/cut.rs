//! Chooses the cut: the timestamp after which all groups undo their changes, so that no transaction
//! is half applied (I12).

use kernel_base::error::Result;
use kernel_base::topology::SYSTEM;
use kernel_sql::transaction::schema_version_key;
use kernel_storage::{PINS_KEY, StateSnapshot};

use super::evidence::Evidence;
use super::survivor::Replica;
use super::{name, refusal};

/// The cut that undoes nothing.
pub const NO_CUT: u64 = u64::MAX;

/// Why a replica ends before the logs of the others begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assumption {
    /// Its group had no writes.
    Idle,
    /// It missed writes.
    Behind,
}

/// `replicas` has one replica of each group, in order.
pub fn choose(replicas: &[Replica], assumption: Option<Assumption>) -> Result<u64> {
    let groups: Vec<&Evidence> = replicas.iter().map(|replica| &replica.evidence).collect();
    let mut cut = before_first_incomplete(&groups);
    let unexplained: Vec<u64> = groups
        .iter()
        .map(|own| unexplained_until(own, &groups))
        .collect();
    let mut oldest_first: Vec<&Replica> = replicas.iter().collect();
    oldest_first.sort_by_key(|replica| replica.evidence.covered_ts);
    for quiet in oldest_first {
        let end = quiet.evidence.covered_ts;
        for (other, &until) in replicas.iter().zip(&unexplained) {
            if end >= cut.min(until) || other.group == quiet.group {
                continue;
            }
            match cause_of_gap(quiet, other, until)?.or(assumption) {
                Some(Assumption::Idle) => {}
                Some(Assumption::Behind) => cut = end,
                None => {
                    let (quiet, other) = (name(quiet.group), name(other.group));
                    return Err(refusal(&format!(
                        "{quiet} ends at stamp {end}, and the log of {other} no longer shows \
                         whether they shared a later transaction"
                    ))
                    .hint(
                        "if the surviving node was healthy until the loss, pass `--assume idle`. \
                         Otherwise `--assume behind` takes all partitions back to that stamp",
                    ));
                }
            }
        }
    }
    Ok(cut)
}

/// Just below the first commit of which one group has a part, and another lacks its own.
fn before_first_incomplete(groups: &[&Evidence]) -> u64 {
    let mut cut = NO_CUT;
    for own in groups {
        for (txn, commit) in &own.commits {
            let can_commit = |group: &u32| {
                groups
                    .get(*group as usize)
                    .is_some_and(|other| other.can_commit(*txn, commit))
            };
            if !commit.record.others.iter().all(can_commit) {
                cut = cut.min(commit.ts - 1);
            }
        }
        for (txn, part) in &own.parts {
            let Some(coordinator) = groups.get(part.coordinator as usize) else {
                cut = cut.min(part.ts);
                continue;
            };
            if coordinator.commits.contains_key(txn) {
                continue;
            }
            let undecided = coordinator.covered_ts.max(part.ts) + 1..;
            if let Some(ts) = own
                .resolved
                .get(txn)
                .and_then(|stamps| stamps.range(undecided).next())
            {
                cut = cut.min(ts - 1);
            }
            let may_be_forgotten =
                part.ts < coordinator.truncated_ts && part.deadline_ts < coordinator.covered_ts;
            // A staged part commits in steps, and the first ones may have left the log.
            let may_have_begun =
                part.is_staged && coordinator.covered_ts.max(part.ts) < own.truncated_ts;
            if own.pending.contains(txn) && (may_be_forgotten || may_have_begun) {
                cut = cut.min(part.ts);
            }
        }
    }
    cut
}

/// Up to this timestamp, the group may have committed with groups that no log names.
fn unexplained_until(own: &Evidence, groups: &[&Evidence]) -> u64 {
    let unknown = own.resolved.iter().filter(|(txn, _)| {
        !own.parts.contains_key(*txn)
            && !groups.iter().any(|group| group.commits.contains_key(*txn))
    });
    unknown
        .filter_map(|(_, stamps)| stamps.last().copied())
        .fold(own.truncated_ts, u64::max)
}

/// Whether `quiet` missed a commit that `other` made up to `until`, if their states prove it.
fn cause_of_gap(quiet: &Replica, other: &Replica, until: u64) -> Result<Option<Assumption>> {
    let end = quiet.evidence.covered_ts;
    // A transaction that writes to the system group and a partition writes one of these everywhere.
    for key in [&schema_version_key()[..], PINS_KEY] {
        let own = quiet.store.get(key)?.map(|row| row.value);
        if let Some(row) = other.store.get(key)?
            && row.ts > end
            && own.as_ref() != Some(&row.value)
        {
            return Ok((row.ts <= until).then_some(Assumption::Behind));
        }
    }
    if quiet.group == SYSTEM || other.group == SYSTEM {
        return Ok(Some(Assumption::Idle));
    }
    match other.changed_after(end) {
        Ok(keys) => Ok(keys.is_empty().then_some(Assumption::Idle)),
        Err(error) if error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => Ok(None),
        Err(error) => Err(error),
    }
}
