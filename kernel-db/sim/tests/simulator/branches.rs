//! Branches and their merges, beside writers in them and on the trunk.
//!
//! A transfer keeps the sum of the balances at zero, on the trunk and in each branch. In a branch it
//! also writes a receipt, and notes the branch in a table that is shared with the trunk. So the trunk
//! must have exactly the receipts of the merged branches.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::load::{decode, encode, key, row_of, slot_of};
use super::rng::Rng;
use kernel_base::branch::registry::{HOME, Kind, Record};
use kernel_base::branch::{Branch, BranchStore, Changes, Modes};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Purpose, Store, StoreMode};
use kernel_replication::partition::{Budget, Scan};
use kernel_replication::txn_manager::{Body, Bounds, Isolation, Job, Task, TxnManager};

const WRITTEN_IN: u32 = 90;
const BALANCE: u32 = 150;
const RECEIPT: u32 = 151;
const MERGED: u32 = 152;
const BALANCES: u64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BranchJob {
    /// Unique in a run.
    op: u64,
    /// None for the trunk.
    name: Option<&'static str>,
    pub action: Action,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Create,
    Transfer(u64, u64),
    Check,
    /// Drops the branch if it has a conflict.
    Merge,
}

impl BranchJob {
    pub fn draw(op: u64, rng: &mut Rng) -> Self {
        let first = rng.range(0, BALANCES - 1);
        let transfer = Action::Transfer(first, rng.range(first + 1, BALANCES));
        let name = Some(["a", "b"][rng.range(0, 2) as usize]);
        let (name, action) = match rng.range(0, 10) {
            0 | 1 => (name, Action::Create),
            2 => (name, Action::Merge),
            3 => (name, Action::Check),
            4 => (None, Action::Check),
            5 => (None, transfer),
            _ => (name, transfer),
        };
        Self { op, name, action }
    }
}

/// The job, and the branch that it may create.
struct Statement(BranchJob, Branch);

fn rows(table: u32, store: &mut dyn Store) -> Result<BTreeMap<u64, u64>> {
    let (from, to, mut rows) = (key((table, 0)), key((table, u64::MAX)), Vec::new());
    store.scan(Scan::forward(&from, &to, 1 << 20, None), &mut rows)?;
    Ok(rows
        .iter()
        .map(|(key, row)| (row_of(key).1, decode(row)[0]))
        .collect())
}

fn put(row: (u32, u64), value: u64, store: &mut dyn Store) -> Result<()> {
    store.put(&key(row), encode(&[value]), slot_of(row.1))
}

fn transfer((from, to): (u64, u64), amount: u64, store: &mut dyn Store) -> Result<()> {
    for (row, change) in [(from, amount.wrapping_neg()), (to, amount)] {
        let old = store.get_to_write(&key((BALANCE, row)), slot_of(row))?;
        put(
            (BALANCE, row),
            old.map_or(0, |old| decode(&old)[0]).wrapping_add(change),
            store,
        )?;
    }
    Ok(())
}

fn check_sum(store: &mut dyn Store) -> Result<()> {
    match rows(BALANCE, store)?
        .into_values()
        .fold(0, u64::wrapping_add)
    {
        0 => Ok(()),
        sum => Err(Error::internal(format!(
            "the balances add up to {}",
            sum.cast_signed()
        ))),
    }
}

fn check_receipts(store: &mut dyn Store) -> Result<()> {
    let (merged, mut due) = (rows(MERGED, store)?, rows(WRITTEN_IN, store)?);
    due.retain(|_, branch| merged.contains_key(branch));
    let (due, found) = (
        BTreeSet::from_iter(due),
        BTreeSet::from_iter(rows(RECEIPT, store)?),
    );
    let wrong = due.symmetric_difference(&found).next();
    wrong.map_or(Ok(()), |receipt| {
        Err(Error::internal(format!(
            "the receipt {receipt:?} is lost, or has leaked"
        )))
    })
}

/// The steps of the SQL layer's merge.
fn merge(name: &str, store: &mut dyn Store) -> Result<()> {
    store.set(StoreMode::ReadNewest(true));
    let record = Record::find(name, store)?;
    record.branch.fence(store)?;
    let (mut changes, mut all, mut has_conflict) = (Changes::all(record.branch), Vec::new(), false);
    while let Some(page) = changes.next(store)? {
        for change in page {
            has_conflict |= store.get_to_write(&change.key, change.slot)? != change.base;
            all.push(change);
        }
    }
    if !has_conflict {
        for change in all {
            store.put(
                &change.key,
                change.row.expect("no row is deleted"),
                change.slot,
            )?;
        }
        put((MERGED, record.branch.id), 1, store)?;
    }
    record.end(0, store)
}

impl Body for Statement {
    type Output = ();

    fn run(&self, store: &mut dyn Store, _budget: Budget) -> Result<()> {
        let Self(BranchJob { op, name, action }, branch) = *self;
        let name = match (name, action) {
            (None, Action::Transfer(from, to)) => return transfer((from, to), op, store),
            (None, _) => return check_sum(store).and_then(|()| check_receipts(store)),
            (Some(name), Action::Merge) => return merge(name, store),
            // A client repeats an operation whose outcome is unknown.
            (_, Action::Create) if store.get(&Kind::Ended.key_of(branch, &[]), HOME)?.is_some() => {
                return Ok(());
            }
            (Some(name), Action::Create) => {
                return Record {
                    name: name.into(),
                    branch,
                    ..Record::default()
                }
                .insert(store);
            }
            (Some(name), _) => name,
        };
        let (branch, modes) = (Record::find(name, store)?.branch, Modes::default());
        let mut inside = BranchStore::new(store, branch, &modes, 0);
        match action {
            Action::Transfer(from, to)
                if inside
                    .get_for(Purpose::Write, &key((WRITTEN_IN, op)), slot_of(op))?
                    .is_none() =>
            {
                transfer((from, to), op, &mut inside)?;
                put((RECEIPT, op), branch.id, &mut inside)?;
                put((WRITTEN_IN, op), branch.id, &mut inside)?;
            }
            Action::Check => check_sum(&mut inside)?,
            _ => {}
        }
        inside.finish()
    }
}

/// Runs a job by the steps of a node.
pub async fn run(
    job: BranchJob,
    manager: &Rc<TxnManager>,
    groups: u32,
    bounds: &Bounds,
    think: impl FnOnce() -> Task<()>,
) -> Result<()> {
    let all = Vec::from_iter(1..=groups);
    let mut new = Branch {
        id: job.op,
        number: job.op as u32,
        stamp: 0,
        partitions: groups,
    };
    if job.action == Action::Create {
        new.stamp = manager.fresh_ts(&all, bounds.deadline).await?;
        manager.promised(&all, new.stamp, bounds.deadline).await?;
    }
    let isolation = if job.action == Action::Check {
        Isolation::RepeatableRead
    } else {
        Isolation::ReadCommitted
    };
    let statement = Job {
        body: Statement(job, new),
        scope: (1..=groups).collect(),
        read_only: false,
        bounds: bounds.clone(),
    };
    let mut txn = manager.begin(0);
    match txn.run(statement, isolation).await {
        // The branch does not exist, or exists already.
        Err(error) if ["42704", "42710"].contains(&error.sqlstate()) => return Ok(()),
        result => result?,
    }
    think().await;
    txn.commit(&[], bounds).await.map(drop)
}
