//! Schema changes beside writers. Every row of one table holds the schema version that it was
//! written for, and a schema change rewrites all rows. So a row of any other version than the
//! current one shows a writer that a schema change has missed.
//!
//! In some runs the table has a home. Only that partition then gets its lock and the version row.

use std::rc::Rc;

use super::load::{decode, encode, group_of, key, row_of, slot_of};
use super::rng::Rng;
use kernel_base::error::{Error, Result};
use kernel_base::schema_version::{FIRST_VERSION, next_row, version_of};
use kernel_base::transaction::Slot;
use kernel_replication::partition::{Budget, RowLock, Scan, Store};
use kernel_replication::txn::messages::{LockMode, WaitPolicy, schema_version_key};
use kernel_replication::txn_manager::{Body, Bounds, Isolation, Job, Task, TxnManager};

pub const VERSIONED: u32 = 119;
const ROWS: u64 = 12;
/// Rows whose numbers differ by this have the same slot.
const SLOTS: u64 = 840;
/// A home outside the first group, which also serves as the system group.
pub const HOME: Slot = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaJob {
    /// Writes a row in a single-partition transaction.
    Update(u64),
    /// Writes a row in an explicit transaction, without reading or locking it.
    Insert(u64, Option<Slot>),
    Alter(Option<Slot>),
}

impl SchemaJob {
    pub fn draw(rng: &mut Rng, home: Option<Slot>) -> Self {
        let row = |n: u64| home.map_or(n, |home| n * SLOTS + u64::from(home));
        match rng.range(0, 5) {
            0 => Self::Alter(home),
            1 | 2 => Self::Update(row(rng.range(0, ROWS))),
            _ => Self::Insert(row(rng.range(0, ROWS)), home),
        }
    }
}

fn check(row: &[u8], version: u64) -> Result<()> {
    match decode(row)[..] {
        [found] if found == version => Ok(()),
        ref found => Err(Error::internal(format!(
            "a row of schema version {found:?} under version {version}"
        ))),
    }
}

/// The body of `SchemaJob::Update`.
pub fn update(row: u64, store: &mut dyn Store) -> Result<()> {
    let version = version_of(store.get(&schema_version_key(), None)?.as_deref());
    if let Some(old) = store.get(&key((VERSIONED, row)), None)? {
        check(&old, version)?;
    }
    store.put(&key((VERSIONED, row)), encode(&[version]), None)
}

/// A statement of a gateway, planned for `version`. Without a row it rewrites the table.
struct Statement {
    row: Option<u64>,
    version: u64,
    home: Option<Slot>,
}

impl Body for Statement {
    type Output = ();

    fn run(&self, store: &mut dyn Store, _budget: Budget) -> Result<()> {
        if let Some(row) = self.row {
            return store.put(
                &key((VERSIONED, row)),
                encode(&[self.version]),
                slot_of(row),
            );
        }
        let all = Scan {
            from: &key((VERSIONED, 0)),
            to: &key((VERSIONED, ROWS * SLOTS)),
            reverse: false,
            limit: 2 * ROWS as usize,
            slot: self.home,
        };
        let mut rows = Vec::new();
        store.scan(all, &mut rows)?;
        for (key, row) in rows {
            check(&row, self.version)?;
            let slot = slot_of(row_of(&key).1);
            store.put(&key, encode(&[self.version + 1]), slot)?;
        }
        Ok(())
    }
}

/// Runs `Insert` or `Alter` by the steps of a node. The client thinks before it commits.
pub async fn run(
    job: SchemaJob,
    manager: &Rc<TxnManager>,
    groups: u32,
    bounds: &Bounds,
    think: impl FnOnce() -> Task<()>,
) -> Result<()> {
    let (SchemaJob::Insert(_, home) | SchemaJob::Alter(home)) = job else {
        unreachable!("{job:?} runs in its partition");
    };
    manager.set_homes(Box::new(move |table| home.filter(|_| table == VERSIONED)));
    let concerned: Vec<u32> = match home {
        Some(home) => vec![group_of(home.into(), groups)],
        None => (1..=groups).collect(),
    };
    let statement = |row, version| Job {
        body: Statement { row, version, home },
        scope: concerned.iter().copied().collect(),
        read_only: false,
        bounds: bounds.clone(),
    };
    let mut txn = manager.begin(0);
    if let SchemaJob::Insert(row, _) = job {
        // The plan is outdated until no leader reports a later version.
        let (mut planned, mark) = (0, txn.savepoint());
        while planned < txn.schema_version().max(FIRST_VERSION) {
            txn.rollback_to(mark);
            planned = txn.schema_version().max(FIRST_VERSION);
            (txn.run(statement(Some(row), planned), Isolation::ReadCommitted)).await?;
        }
        think().await;
        return txn.commit(&[], bounds).await.map(drop);
    }
    let exclusive = RowLock {
        mode: LockMode::Update,
        wait: WaitPolicy::Wait,
    };
    txn.lock_names(vec![key((0, 0))], exclusive, bounds).await?;
    txn.lock_tables(&[VERSIONED], exclusive, bounds).await?;
    txn.owned_mut().locked.insert(VERSIONED, 1);
    let version = txn.schema_version().max(FIRST_VERSION);
    let rewritten = txn.run(statement(None, version), Isolation::ReadCommitted);
    rewritten.await?;
    think().await;
    let row = txn.lock_system_version(bounds).await?;
    txn.lock_version_in(&concerned, bounds).await?;
    txn.write_schema_in(&concerned, &next_row(row.as_deref(), &[]), Vec::new());
    txn.commit(&[], bounds).await.map(drop)
}
