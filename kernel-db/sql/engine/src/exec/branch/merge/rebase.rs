//! A rebase is a merge into a new branch, which then replaces the old one.
//!
//! 1. The client creates a branch of today's trunk.
//! 2. There it calls [`take_changes`], which reads the old branch at a snapshot.
//! 3. It may go on to change the new branch, as it does for the conflicts of files.
//! 4. On the trunk it calls [`replace`]. That fails if the old branch was written meanwhile.
//!
//! Only the last step touches the old branch, and it is one transaction.

use bytes::Bytes;
use prost::Message as _;
use xxhash_rust::xxh3::Xxh3;

use super::choices::Choices;
use super::conflicts::Conflicts;
use super::reads::locks_in;
use super::target::Targets;
use super::{Goal, Merge, Source, fenced, without_rows};
use crate::cluster::cluster;
use crate::exec::ExecCtx;
use crate::exec::branch::diff::written_ids;
use crate::exec::branch::{Base, branch_of, require_owner};
use kernel_base::branch::reads::{ReadLog, TableReads};
use kernel_base::branch::registry::{HOME, Kind, Mark, Record};
use kernel_base::branch::{Branch, Mode, Pages, Space, ended, trunk_key};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, Store};

/// The notes that a rebase copies as they are.
const NOTES: [Space; 2] = [Space::Notifications, Space::Truncations];

/// The note [`Space::Origin`] of the new branch.
#[derive(prost::Message)]
struct Origin {
    /// The id of the old branch.
    #[prost(fixed64, tag = "1")]
    branch: u64,
    #[prost(fixed64, tag = "2")]
    digest: u64,
    #[prost(bool, tag = "3")]
    has_stale_reads: bool,
}

fn wrong_state(message: impl Into<String>) -> Error {
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}

/// `dbos_take_changes`. Returns the number of the rows that it has changed.
pub fn take_changes(name: &str, choices: &str, ctx: &mut ExecCtx<'_>) -> Result<i64> {
    let misplaced = || wrong_state("only a newer branch can take the changes of another");
    let successor = branch_of(ctx.env).ok_or_else(misplaced)?;
    ctx.require_read_write("rebase a branch")?;
    ctx.env.budget.leave_event_loop()?;
    let nodes = cluster(ctx)?;
    let snapshot = || nodes.snapshot()?.ok_or_else(misplaced);
    let found = Record::find(name, &mut *snapshot()?)?;
    require_owner(ctx.catalog(), ctx.role(), &found)?;
    if found.branch == successor || found.branch.stamp > successor.stamp {
        return Err(misplaced());
    }
    let unstored = nodes.unstored_reads(found.branch)?;
    let mut store = snapshot()?;
    if Record::find(name, &mut *store)?.branch != found.branch {
        return Err(ended());
    }
    let reads = unstored.complete(found.branch, &mut *store)?;
    let goal = Goal::Rebase(Choices::parse(choices)?);
    let mut merge = Merge::new(goal, found, Source::Snapshot(store), ctx)?;
    let has_stale_reads = match reads {
        Some(reads) => {
            let log = ReadLog::find(successor).ok_or_else(ended)?;
            let locks: Option<Vec<_>> = locks_in(&reads).collect();
            locks.iter().flatten().for_each(|lock| log.add_lock(lock));
            locks.is_none() || merge.has_stale_reads(reads, ctx)?
        }
        None => true,
    };
    merge
        .rebase(has_stale_reads, ctx)
        .map_err(|error| without_rows(error, ctx))?;
    Ok(merge.rows)
}

impl Merge {
    /// The comparison reads the new branch, and so records the same reads there.
    fn has_stale_reads(&mut self, reads: Vec<TableReads>, ctx: &mut ExecCtx<'_>) -> Result<bool> {
        self.compare_reads(reads, ctx)?;
        self.targets = Targets::default();
        let found = std::mem::replace(&mut self.conflicts, Conflicts::new(&self.goal));
        Ok(found.count > 0)
    }

    fn rebase(&mut self, has_stale_reads: bool, ctx: &mut ExecCtx<'_>) -> Result<()> {
        self.compare_all(ctx)?;
        self.write_all(ctx)?;
        let branch = self.record.branch;
        for space in NOTES {
            let mut pages = Pages::new(branch.services_lane().bounds(space, None), HOME);
            while let Some(page) = pages.next(self.source.store(ctx))? {
                for (key, note) in page {
                    ctx.store.write_note(space, &trunk_key(&key), note)?;
                }
            }
        }
        let mut budget = ctx.env.budget.clone();
        let origin = Origin {
            branch: branch.id,
            digest: digest(branch, &self.base, self.source.store(ctx), &mut budget)?,
            has_stale_reads,
        };
        ctx.store
            .write_note(Space::Origin, &[], origin.encode_to_vec().into())
    }
}

/// A hash of everything that a merge of the branch would write.
fn digest(branch: Branch, base: &Base, store: &mut dyn Store, budget: &mut Budget) -> Result<u64> {
    let mut hash = Xxh3::new();
    visit_delta(branch, base, store, budget, &mut |bytes| hash.update(bytes))?;
    Ok(hash.digest())
}

/// Calls `visit` with the bytes that [`digest`] covers.
pub fn visit_delta(
    branch: Branch,
    base: &Base,
    store: &mut dyn Store,
    budget: &mut Budget,
    visit: &mut dyn FnMut(&[u8]),
) -> Result<()> {
    let rules = &base.rules;
    let mut ranges = Vec::from_iter(NOTES.map(|space| branch.services_lane().bounds(space, None)));
    for id in written_ids(branch, Space::Rows, store)? {
        let mode = rules.modes.of(id);
        if rules.counts(id) && mode != Mode::Private {
            ranges.extend(
                mode.lane(branch)
                    .map(|lane| lane.bounds(Space::Rows, Some(id))),
            );
        }
    }
    let mut add = |rows: Vec<(Bytes, Bytes)>| {
        for part in rows.iter().flat_map(|(key, value)| [key, value]) {
            visit(&part.len().to_be_bytes());
            visit(part);
        }
        budget.step(rows.len() as u64)
    };
    add(Kind::Object.rows_of(branch, store)?)?;
    for range in ranges {
        let mut pages = Pages::new(range, None);
        while let Some(page) = pages.next(store)? {
            add(page)?;
        }
    }
    Ok(())
}

/// `dbos_replace_branch`. Returns the stamp of the new base.
pub fn replace(name: &str, successor: &str, ctx: &mut ExecCtx<'_>) -> Result<u64> {
    fenced(name, ctx, |old, ctx| {
        ctx.env.budget.earn_time();
        let new = Record::find(successor, ctx.store)?;
        require_owner(ctx.catalog(), ctx.role(), &new)?;
        new.branch.fence(ctx.store)?;
        let note = new.branch.services_lane().key_in(Space::Origin, &[]);
        let origin = ctx
            .store
            .get(&note, HOME)?
            .and_then(|note| Origin::decode(note).ok());
        let origin = origin.filter(|origin| origin.branch == old.branch.id);
        let origin = origin.ok_or_else(|| {
            wrong_state(format!(
                "branch \"{successor}\" lacks the changes of \"{name}\""
            ))
        })?;
        let base = cluster(ctx)?.branch_base(&old)?;
        if digest(old.branch, &base, ctx.store, &mut ctx.env.budget)? != origin.digest {
            let message = format!("branch \"{name}\" was written during its rebase");
            return Err(wrong_state(message).hint("stop its writers, and rebase it again"));
        }
        let mut marks = Mark::all_of(old.branch, ctx.store)?;
        marks.extend(origin.has_stale_reads.then_some(Mark::StaleReads));
        for mark in marks {
            mark.set(new.branch, ctx.store)?;
        }
        old.replace(&new, ctx.env.wall_us, ctx.store)?;
        Ok(new.branch.stamp)
    })
}
