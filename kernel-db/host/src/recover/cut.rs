//! Chooses the cut: the timestamp after which all groups undo their changes, so that no transaction
//! is half applied (I12).

use kernel_base::error::Result;
use kernel_base::topology::SYSTEM;
use kernel_replication::partition::partners::Partner;
use kernel_sql::transaction::schema_version_key;
use kernel_storage::{PINS_KEY, StateSnapshot};

use super::evidence::Evidence;
use super::no_replica;
use super::survivor::Replica;

/// The cut that undoes nothing.
pub const NO_CUT: u64 = u64::MAX;

/// A decision that a participant has applied is committed, whatever the stored commit index says.
pub fn confirm_decisions(replicas: &mut [Replica]) {
    for index in 0..replicas.len() {
        let coordinator = Partner::Coordinator(replicas[index].group);
        let applied: Vec<u64> = replicas
            .iter()
            .map(|other| other.evidence.mark(coordinator).newest)
            .collect();
        let own = &mut replicas[index].evidence;
        let stamps = own.commits.values().map(|commit| commit.ts);
        let confirmed = stamps.filter(|ts| applied.contains(ts)).max().unwrap_or(0);
        own.covered_ts = own.covered_ts.max(confirmed);
        for commit in own.commits.values_mut() {
            commit.is_certain |= commit.ts <= confirmed;
        }
    }
}

/// `replicas` has one replica of each group, in order.
pub fn choose(replicas: &[Replica]) -> Result<u64> {
    let groups: Vec<&Evidence> = replicas.iter().map(|replica| &replica.evidence).collect();
    let mut cut = before_first_incomplete(&groups);
    for other in replicas {
        let unexplained = unexplained_until(&other.evidence, &groups);
        // A repartitioning may have added groups of which the survivors know nothing else.
        for &(Partner::Coordinator(group) | Partner::Participant(group)) in
            other.evidence.marks.keys()
        {
            if group as usize >= groups.len()
                && shared_until(&other.evidence, group, unexplained) > 0
            {
                return Err(no_replica(group));
            }
        }
        for quiet in replicas.iter().filter(|quiet| quiet.group != other.group) {
            let end = quiet.evidence.covered_ts;
            if end < cut && may_have_missed(quiet, other, unexplained)? {
                cut = end;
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
            // The entry of an abort can hold the stamps of other coordinators' commits.
            let marked = own.mark(Partner::Coordinator(part.coordinator)).newest;
            let undecided = coordinator.covered_ts.max(part.ts) + 1..;
            if let Some(ts) = own
                .resolved
                .get(txn)
                .and_then(|stamps| stamps.range(undecided).next())
                && (*ts <= marked || !coordinator.has_marks())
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

/// Up to this timestamp, the log has resolutions whose coordinator no log names.
fn unexplained_until(own: &Evidence, groups: &[&Evidence]) -> u64 {
    let unknown = own.resolved.iter().filter(|(txn, _)| {
        !own.parts.contains_key(*txn)
            && !groups.iter().any(|group| group.commits.contains_key(*txn))
    });
    unknown
        .filter_map(|(_, stamps)| stamps.last().copied())
        .fold(0, u64::max)
}

/// The newest commit that `own` has shared with `group`, among those that its log does not explain.
fn shared_until(own: &Evidence, group: u32, unexplained: u64) -> u64 {
    let [resolved, decided] =
        [Partner::Coordinator(group), Partner::Participant(group)].map(|partner| own.mark(partner));
    resolved
        .newest
        .min(unexplained)
        .max(resolved.previous)
        .max(decided.previous)
}

/// False if `quiet` certainly covers all commits with `other` that no log shows.
fn may_have_missed(quiet: &Replica, other: &Replica, unexplained: u64) -> Result<bool> {
    let end = quiet.evidence.covered_ts;
    if quiet.evidence.has_marks() {
        return Ok(end < shared_until(&other.evidence, quiet.group, unexplained));
    }
    let until = unexplained.max(other.evidence.truncated_ts);
    if end >= until {
        return Ok(false);
    }
    // A transaction that writes to the system group and a partition writes one of these everywhere.
    for key in [&schema_version_key()[..], PINS_KEY] {
        let own = quiet.store.get(key)?.map(|row| row.value);
        if let Some(row) = other.store.get(key)?
            && row.ts > end
            && own.as_ref() != Some(&row.value)
        {
            return Ok(true);
        }
    }
    if quiet.group == SYSTEM || other.group == SYSTEM {
        return Ok(false);
    }
    match other.changed_after(end) {
        Ok(keys) => Ok(!keys.is_empty()),
        Err(error) if error.sqlstate() == sqlstate::SNAPSHOT_TOO_OLD => Ok(true),
        Err(error) => Err(error),
    }
}
