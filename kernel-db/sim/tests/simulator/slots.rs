//! Slot moves beside writers. Each schema version has its own storage id for one table, and spreads
//! that table over its own number of groups. A writer changes a row and, by the same amount, a
//! tally that never moves. The two sums differ if a move loses a write or revives a deleted row.

use std::rc::Rc;

use super::load::{decode, encode, key, row_of, slot_of};
use super::rng::Rng;
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::{FIRST_VERSION, next_row, version_of};
use kernel_replication::partition::{Budget, Slot, Store};
use kernel_replication::txn::messages::{Write, schema_version_key};
use kernel_replication::txn_manager::{Body, Bounds, Isolation, Job, SlotCopy, Task, TxnManager};

pub const TALLY: u32 = 125;
const ROWS: u64 = 12;
/// The next change of a row with this value deletes it.
const VALUE_MAX: u64 = 3;
/// Rounds of steps before the switch. Some moves have scanned all rows by then.
const ROUNDS: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotJob {
    /// Changes this tally and a row of its group, in a single-partition transaction.
    Local(u64),
    /// Changes a row and a tally in an explicit transaction.
    Anywhere { row: u64, tally: u64 },
    /// Compares the sums in one snapshot.
    Audit,
    /// Begins a move or joins the one under way, and switches.
    Move,
}

impl SlotJob {
    pub fn draw(rng: &mut Rng) -> Self {
        let (row, tally) = (rng.range(0, ROWS), rng.range(0, ROWS));
        match rng.range(0, 12) {
            0 => Self::Move,
            1..=3 => Self::Audit,
            4..=7 => Self::Local(tally),
            _ => Self::Anywhere { row, tally },
        }
    }
}

/// Where the table is in one schema version.
#[derive(Clone, Copy)]
struct Layout {
    table: u32,
    partitions: u32,
}

impl Layout {
    fn of(version: u64, groups: u32) -> Self {
        Self {
            table: 200 + version as u32,
            partitions: groups - version as u32 % groups,
        }
    }

    fn stored(store: &mut dyn Store, groups: u32) -> Result<Self> {
        let row = store.get(&schema_version_key(), Some(0))?;
        Ok(Self::of(version_of(row.as_deref()), groups))
    }

    fn partition(self, row: u64) -> u32 {
        row as u32 % self.partitions
    }

    fn slot(self, row: u64) -> Option<Slot> {
        Some(self.partition(row) as Slot)
    }

    fn change(self, row: u64, tally: u64, store: &mut dyn Store) -> Result<()> {
        let (moved, tallied) = (key((self.table, row)), key((TALLY, tally)));
        let old = number(store.get_to_write(&moved, self.slot(row))?);
        let new = (old + 1) % (VALUE_MAX + 1);
        match new {
            0 => store.delete(&moved, self.slot(row))?,
            _ => store.put(&moved, encode(&[new]), self.slot(row))?,
        }
        let sum = number(store.get_to_write(&tallied, slot_of(tally))?);
        let sum = sum.wrapping_add(new).wrapping_sub(old);
        store.put(&tallied, encode(&[sum]), slot_of(tally))
    }

    fn audit(self, store: &mut dyn Store) -> Result<()> {
        let (mut moved, mut tallied) = (0, 0_u64);
        for row in 0..ROWS {
            moved += number(store.get(&key((self.table, row)), self.slot(row))?);
            tallied = tallied.wrapping_add(number(store.get(&key((TALLY, row)), slot_of(row))?));
        }
        match moved == tallied {
            true => Ok(()),
            false => Err(Error::internal(format!(
                "the moved rows of table {} hold {moved}, but {tallied} was written",
                self.table
            ))),
        }
    }
}

fn number(row: Option<bytes::Bytes>) -> u64 {
    row.map_or(0, |row| decode(&row)[0])
}

/// The body of `SlotJob::Local`. Its group may hold no rows in this version.
pub fn change_locally(tally: u64, groups: u32, store: &mut dyn Store) -> Result<()> {
    let layout = Layout::stored(store, groups)?;
    let partition = tally as u32 % groups;
    let mut rows = (0..ROWS).map(|n| (tally + n) % ROWS);
    match rows.find(|row| layout.partition(*row) == partition) {
        Some(row) => layout.change(row, tally, store),
        None => Ok(()),
    }
}

enum Statement {
    Change(Layout, u64, u64),
    Audit { groups: u32 },
}

impl Body for Statement {
    type Output = ();

    fn run(&self, store: &mut dyn Store, _budget: Budget) -> Result<()> {
        match *self {
            Self::Change(layout, row, tally) => layout.change(row, tally, store),
            Self::Audit { groups } => Layout::stored(store, groups)?.audit(store),
        }
    }
}

/// Runs a job of a gateway by the steps of a node.
pub async fn run(
    job: SlotJob,
    manager: &Rc<TxnManager>,
    groups: u32,
    bounds: &Bounds,
    think: impl Fn() -> Task<()>,
) -> Result<()> {
    let statement = |body| Job {
        body,
        scope: (1..=groups).collect(),
        read_only: false,
        bounds: bounds.clone(),
    };
    let mut txn = manager.begin(0);
    match job {
        SlotJob::Move => return move_slots(manager, groups, bounds, think).await,
        SlotJob::Local(_) => return Err(Error::internal("a job of one partition at a gateway")),
        SlotJob::Audit => {
            let audit = statement(Statement::Audit { groups });
            txn.run(audit, Isolation::RepeatableRead).await?;
        }
        SlotJob::Anywhere { row, tally } => {
            // The plan is outdated until no leader reports a later version.
            let (mut planned, mark) = (0, txn.savepoint());
            while planned < txn.schema_version().max(FIRST_VERSION) {
                txn.rollback_to(mark);
                planned = txn.schema_version().max(FIRST_VERSION);
                let change = Statement::Change(Layout::of(planned, groups), row, tally);
                txn.run(statement(change), Isolation::ReadCommitted).await?;
            }
            think().await;
        }
    }
    txn.commit(&[], bounds).await.map(drop)
}

async fn move_slots(
    manager: &Rc<TxnManager>,
    groups: u32,
    bounds: &Bounds,
    think: impl Fn() -> Task<()>,
) -> Result<()> {
    let mut txn = manager.begin(0);
    let version = version_of(txn.lock_version(bounds).await?.as_deref());
    let (old, new) = (Layout::of(version, groups), Layout::of(version + 1, groups));
    let copy = SlotCopy {
        tables: std::iter::once(old.table..new.table).collect(),
        sources: old.partitions,
        step_keys: 6,
    };
    txn.begin_copy(&copy, bounds).await?;
    txn.commit(&[], bounds).await?;
    let relocate = async |writes: Vec<Write>| {
        let relocated = writes.into_iter().map(|mut write| {
            let row = row_of(&write.key).1;
            write.key = key((new.table, row));
            (new.partition(row) + 1, write)
        });
        Ok::<Vec<_>, Error>(relocated.collect())
    };
    for group in (0..ROUNDS).flat_map(|_| 1..=copy.sources) {
        match manager.copy_step(&copy, group, &relocate, bounds).await {
            // Another gateway has switched.
            Err(error) if error.sqlstate() == "55P03" => return Ok(()),
            Err(error) => return Err(error),
            Ok(_) => think().await,
        }
    }
    let mut txn = manager.begin(0);
    txn.freeze(&copy, bounds).await?;
    let row = txn.lock_version(bounds).await?;
    if version_of(row.as_deref()) == version {
        manager.drain_copy(&copy, &relocate, bounds).await?;
        txn.end_copy(&copy, bounds).await?;
        txn.write_schema(&next_row(row.as_deref(), &[]), Vec::new());
    }
    txn.commit(&[], bounds).await.map(drop)
}
