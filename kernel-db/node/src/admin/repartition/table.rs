//! The mover's steps that only the move of one table has: its start, its switch and its discarding.
//!
//! `ALTER TABLE` records a [`TableMove`] in the catalogue. The cursors of the copy are added under
//! the lock of that record, and they are removed together with it. Any change of the table's
//! definition ends the move, because the copy could miss the entries of an index that returns.

use std::cell::RefCell;
use std::sync::Arc;

use super::mover::{Goal, Mover, STEP_TIMEOUT, Switch, ended};
use super::{AMEND, Repartitioning, STEP_KEYS, bounds, lock_layout};
use kernel_base::error::Result;
use kernel_replication::txn_manager::SlotCopy;
use kernel_sql::catalog::{Catalog, Layout, TableMove};
use kernel_sql::schema::{Copies, Uncommitted, commit_rows, discard_copies, switch_to_copy};

/// An older branch goes on drawing hidden row ids from the old counter, and can still be merged.
const ROW_ID_GAP: u64 = 1 << 32;

impl Repartitioning {
    /// Works until the move has ended, or this node no longer leads the system group.
    pub(super) async fn move_table(&self, layout: Layout, goal: TableMove) -> Result<()> {
        let mover = Mover {
            job: self,
            layout,
            goal: Goal::Table(goal),
            copy: SlotCopy {
                tables: std::iter::once(goal.source..goal.source + 1).collect(),
                sources: layout.partitions,
                step_keys: STEP_KEYS,
            },
            copies: RefCell::new([(goal.source, goal.copy)].into()),
        };
        if !mover.is_wanted() {
            return mover.discard().await;
        }
        mover.add_cursors().await?;
        mover.run().await;
        Ok(())
    }
}

impl Mover<'_> {
    async fn add_cursors(&self) -> Result<()> {
        let bounds = bounds(STEP_TIMEOUT);
        let mut txn = self.job.txns.begin(0);
        lock_layout(&txn, AMEND, &bounds).await?;
        self.job.schema.refresh(bounds.end().into()).await?;
        if !self.is_wanted() {
            return Err(ended());
        }
        txn.begin_copy(&self.copy, &bounds).await?;
        txn.commit(&[], &bounds).await.map(drop)
    }

    /// The schema change that removes the record of the move.
    fn without_move(&self, catalog: &Arc<Catalog>) -> Result<Uncommitted> {
        let layout = Layout {
            table_move: None,
            ..self.layout
        };
        Uncommitted::with_layout(catalog, layout)
    }

    async fn discard(&self) -> Result<()> {
        let bounds = bounds(STEP_TIMEOUT);
        let (mut txn, version_row) = self.job.lock_for_layout(AMEND, &bounds).await?;
        if self.job.layout() != self.layout {
            return Err(ended());
        }
        txn.end_copy(&self.copy, &bounds).await?;
        let catalog = self.job.schema.catalog();
        let mut change = self.without_move(&catalog)?;
        discard_copies(&mut change, &self.copies.borrow());
        let mut rows = commit_rows(&change, &catalog, version_row.as_deref(), 0)?;
        rows.summary = Some("gave up changing the layout of a table".to_string());
        self.job.commit_layout(txn, rows).await
    }

    pub(super) async fn commit_table(&self, mut switch: Switch, goal: TableMove) -> Result<()> {
        let catalog = Arc::clone(&switch.catalog);
        let table = catalog.moving_table(goal).ok_or_else(ended)?;
        if table.hidden_row_id {
            let copies = Copies::from([(goal.source, goal.copy)]);
            self.copy_row_ids(&mut switch, &copies, ROW_ID_GAP).await?;
        }
        let mut change = self.without_move(&catalog)?;
        switch_to_copy(&mut change, table, goal.copy, goal.home);
        // A rollback may need the old rows.
        let due_us = self.job.schema.garbage_due_us();
        let mut rows = commit_rows(&change, &catalog, switch.version_row.as_deref(), due_us)?;
        rows.summary = Some(format!("changed the layout of table {}", table.name));
        self.job.commit_layout(switch.txn, rows).await
    }
}
