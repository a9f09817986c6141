//! One partition in memory with its catalogue: statements in, outcomes out, by the same steps as a node takes.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use crate::Value;
use crate::catalog::Catalog;
use crate::exec::StatementResult;
use crate::prepare::Prepared;
use crate::transaction::{Outcomes, SqlTransaction};
use kernel_base::context::Context;
use kernel_base::error::Restart;
use kernel_base::transaction::{
    Budget, Dropped, Property, RowWrite, Scan, Slot, Store, StoreKind, StoreMode, Transaction,
    TxnEnv,
};
use kernel_base::{Error, Result, head};

pub struct Database {
    pub system: Memory,
    pub rows: Memory,
    pub catalog: Arc<Catalog>,
    /// Number of this partition, and of all.
    pub partition: (u32, u32),
    /// Steps that one transaction may take.
    pub steps_max: u64,
    pub wall_us: i64,
    /// How long the rows that TRUNCATE removes stay.
    pub history_s: u64,
    /// The context of statements that may change the schema.
    pub context: Option<Arc<Context>>,
    /// The context of all other statements.
    settings: Option<Arc<Context>>,
    seed: u64,
}

impl Database {
    /// An empty one: the first of one partition.
    pub fn empty(steps_max: u64, wall_us: i64) -> Self {
        crate::install();
        Self {
            system: Memory::default(),
            rows: Memory::default(),
            catalog: Arc::new(Catalog::new()),
            partition: (0, 1),
            steps_max,
            wall_us,
            history_s: 0,
            context: None,
            settings: None,
            seed: 0,
        }
    }

    /// Every query that can have a batch plan gets one.
    #[must_use]
    pub fn with_batches(mut self) -> Self {
        let mut context = Context::of_user(kernel_base::transaction::DEFAULT_USER);
        context.put(crate::settings::BATCHES, Some("on".to_string()));
        (self.settings, self.rows.interprets) = (Some(Arc::new(context)), true);
        self
    }

    pub fn env(&mut self) -> TxnEnv {
        self.seed += 1;
        let (partition, partitions) = self.partition;
        TxnEnv {
            wall_us: self.wall_us,
            random: self.seed.into(),
            partition,
            partitions,
            budget: Budget::new(self.steps_max),
            wait: None,
            lease: None,
            clock: Default::default(),
            context: self.settings.clone(),
        }
    }

    /// Runs a transaction; only its changes of sequences stay if it fails.
    pub fn transact(&mut self, txn: &dyn Transaction) -> Result<Bytes> {
        let mut env = self.env();
        let mark = self.rows.savepoint();
        let reply = txn.run(&mut self.rows, &mut env);
        self.rows.end(mark, reply.as_ref().err());
        reply
    }

    pub fn run_prepared(
        &mut self,
        prepared: Arc<Prepared>,
        params: &[Value],
    ) -> Result<StatementResult> {
        if prepared.is_dynamic() {
            let outcome = self.run_dynamic(&prepared, params)?;
            return self.fill_indexes().map(|()| outcome);
        }
        let txn = SqlTransaction::new(vec![(Arc::clone(&prepared), params.to_vec())], "test");
        let reply = match self.transact(&txn) {
            // A gateway would run it again, with a view of the nodes.
            Err(error) if error.is_restart(Restart::TooLong) => {
                return self.run_dynamic(&prepared, params);
            }
            reply => reply?,
        };
        // Through the bytes that a session would keep.
        Outcomes::decode(&reply)?
            .pop()
            .ok_or_else(|| Error::internal("no outcome"))
    }
}

/// Rows in order, with what each write replaced.
#[derive(Default)]
pub struct Memory {
    pub rows: BTreeMap<Bytes, Bytes>,
    undo: Vec<(Bytes, Option<Bytes>)>,
    /// The newest rows of the sequences that the running transaction has changed.
    sequences: BTreeMap<Bytes, Bytes>,
    /// Rows that scans have returned.
    pub scanned: usize,
    /// Statements run in the general executor, even if they have a compiled form.
    pub interprets: bool,
    accepts_heads: bool,
}

impl Memory {
    /// Ends the transaction that began at `mark`, as a leader does.
    pub(super) fn end(&mut self, mark: usize, error: Option<&Error>) {
        let sequences = std::mem::take(&mut self.sequences);
        let Some(error) = error else {
            return;
        };
        self.rollback_to(mark);
        if error.restart_reason().is_none() {
            self.rows.extend(sequences);
        }
    }

    /// A node has heads only of large rows. Here all rows have one, so that every test meets them.
    fn read(&self, row: &Bytes) -> Bytes {
        if self.accepts_heads {
            return head::encode(0, &row[..row.len().min(head::BYTES)]);
        }
        row.clone()
    }
}

impl Store for Memory {
    fn kind(&self) -> StoreKind {
        if self.interprets {
            StoreKind::Plain
        } else {
            StoreKind::Overlay
        }
    }

    fn get(&mut self, key: &[u8], _slot: Option<Slot>) -> Result<Option<Bytes>> {
        Ok(self.rows.get(key).map(|row| self.read(row)))
    }

    fn scan(&mut self, scan: Scan<'_>, out: &mut Vec<(Bytes, Bytes)>) -> Result<()> {
        assert!(scan.from < scan.to, "an empty range was scanned");
        let range = self
            .rows
            .range::<[u8], _>((Bound::Included(scan.from), Bound::Excluded(scan.to)));
        let copy = |(k, v): (&Bytes, &Bytes)| (k.clone(), self.read(v));
        let before = out.len();
        match scan.reverse {
            true => out.extend(range.rev().take(scan.limit).map(copy)),
            false => out.extend(range.take(scan.limit).map(copy)),
        }
        self.scanned += out.len() - before;
        Ok(())
    }

    fn set(&mut self, mode: StoreMode) {
        if let StoreMode::AcceptHeads(accepts) = mode {
            self.accepts_heads = accepts;
        }
    }

    fn has(&self, property: Property<'_>) -> bool {
        matches!(property, Property::AllowsBlindWrites) || property.default_for(self.kind())
    }

    fn write(&mut self, key: &[u8], _: Option<Slot>, write: RowWrite) -> Result<()> {
        let key = Bytes::copy_from_slice(key);
        if let RowWrite::PutSequence(row) = &write {
            self.sequences.insert(key.clone(), row.clone());
        }
        let old = match write.into_value() {
            Some(value) => self.rows.insert(key.clone(), value),
            None => self.rows.remove(&key),
        };
        self.undo.push((key, old));
        Ok(())
    }

    fn drop_range(&mut self, from: &[u8], to: &[u8], dropped: Dropped) -> Result<()> {
        if dropped == Dropped::CachedRows {
            return Ok(());
        }
        let keys: Vec<Bytes> = self
            .rows
            .range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
            .map(|(k, _)| k.clone())
            .collect();
        keys.iter()
            .try_for_each(|key| self.write(key, None, RowWrite::Delete))
    }

    fn savepoint(&mut self) -> usize {
        self.undo.len()
    }

    fn rollback_to(&mut self, savepoint: usize) {
        while self.undo.len() > savepoint {
            match self.undo.pop() {
                Some((key, Some(old))) => self.rows.insert(key, old),
                Some((key, None)) => self.rows.remove(&key),
                None => None,
            };
        }
    }
}
