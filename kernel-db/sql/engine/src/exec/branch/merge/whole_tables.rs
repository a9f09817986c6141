//! The tables that must not have changed on the trunk at all: those that the branch has truncated,
//! altered or dropped.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use bytes::Bytes;

use super::choices::Side;
use super::conflicts::Subject;
use super::schema::Fate;
use super::target::Writes;
use super::{Goal, Merge};
use crate::catalog::Table;
use crate::exec::branch::{acting, is_same_row};
use crate::exec::{ExecCtx, cost, keys};
use kernel_base::branch::registry::HOME;
use kernel_base::branch::{Change, Command, Pages, Space, Writer, row_of, table_of, trunk_key};
use kernel_base::error::Result;
use kernel_base::transaction::{Purpose, Slot};

/// A key whose stored bytes differ between the base and the trunk.
pub(super) struct Difference {
    pub key: Bytes,
    pub base: Option<Bytes>,
    pub current: Option<Bytes>,
}

impl Merge {
    /// Locks a range of the trunk page by page, and calls `visit` with its changes since the base.
    pub(super) fn each_difference(
        &mut self,
        bounds: (Vec<u8>, Vec<u8>),
        slot: Option<Slot>,
        ctx: &mut ExecCtx<'_>,
        mut visit: impl FnMut(&mut Self, Difference, &mut ExecCtx<'_>) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let purpose = Purpose::Base(self.record.branch);
        let mut compare = |merge: &mut Self, found: Difference, ctx: &mut ExecCtx<'_>| {
            ctx.steps(1 + cost::of_row(found.base.as_ref().map_or(0, Bytes::len)))?;
            if found.base == found.current {
                return Ok(false);
            }
            visit(merge, found, ctx).map(|flow| flow.is_break())
        };
        let mut trunk = Pages::new(bounds, slot);
        while trunk.scan().from < trunk.scan().to {
            let from = trunk.scan().from.to_vec();
            let mut rows = BTreeMap::from_iter(trunk.next(ctx.store)?.unwrap_or_default());
            let mut base = Pages::new((from, trunk.scan().from.to_vec()), slot);
            while let Some(page) =
                base.next_with(|scan, rows| self.source.store(ctx).scan_for(purpose, scan, rows))?
            {
                for (key, row) in page {
                    let current = rows.remove(&key);
                    let base = Some(row);
                    if compare(self, Difference { key, base, current }, ctx)? {
                        return Ok(());
                    }
                }
            }
            for (key, row) in rows {
                let current = Some(row);
                let base = None;
                if compare(self, Difference { key, base, current }, ctx)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    pub(super) fn compare_whole_tables(&mut self, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let bounds = self
            .record
            .branch
            .services_lane()
            .bounds(Space::Truncations, None);
        let truncated = Pages::new(bounds, HOME).collect(self.source.store(ctx))?;
        for (key, _) in truncated {
            self.take_over(table_of(&trunk_key(&key)), Command::Truncate, ctx)?;
        }
        for (table, fate) in self.schema.fates.clone() {
            if fate != Fate::Extended || self.updated.contains(&table.id) {
                self.compare_altered(&table, fate, ctx)?;
            }
        }
        Ok(())
    }

    /// `table` is the definition in the base.
    fn compare_altered(&mut self, table: &Table, fate: Fate, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let keeps_storage = matches!(fate, Fate::Extended | Fate::Altered);
        match self.chosen_side(table) {
            Some(Side::Branch) if keeps_storage => {
                return self.take_over(table.id, Command::Update, ctx);
            }
            Some(Side::Branch) => return Ok(()),
            Some(Side::Trunk) if keeps_storage => return Ok(()),
            _ => {}
        }
        let done = match fate {
            Fate::Extended => "altered and updated",
            Fate::Altered => "altered",
            Fate::Rewritten => "rewritten",
            Fate::Dropped => "dropped",
        };
        let bounds = keys::range_of(table.id, Some(0));
        self.each_difference(bounds, None, ctx, |merge, found, _| {
            if is_same_row(table, found.base.as_ref(), found.current.as_ref())? {
                return Ok(ControlFlow::Continue(()));
            }
            let reason = format!("the trunk has changed rows, and the branch has {done} the table");
            merge.add_conflict(table, Subject::NO_ROW, &reason)?;
            Ok(ControlFlow::Break(()))
        })
    }

    pub(super) fn chosen_side(&self, table: &Table) -> Option<Side> {
        match &self.goal {
            Goal::Rebase(choices) => choices.side(table, self.is_of_user(table.id)),
            _ => None,
        }
    }

    /// Treats each row that only the trunk has changed as one that the branch has changed too.
    fn take_over(&mut self, id: u32, command: Command, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if self.base.then.table_by_id(id).is_none() {
            return Ok(());
        }
        let Some(target) = self.target(id, Writes::default())? else {
            return Ok(());
        };
        let table = &target.rules.table;
        let lane = self.record.branch.users_lane();
        let visit = |merge: &mut Self, found: Difference, ctx: &mut ExecCtx<'_>| {
            let Difference { key, base, current } = found;
            let slot = keys::slot_of_key(table, &key);
            let written = merge.source.store(ctx).get(&lane.key(&key), slot)?;
            let row = written.map_or_else(|| base.clone(), row_of);
            if is_same_row(table, base.as_ref(), current.as_ref())?
                || !is_same_row(table, base.as_ref(), row.as_ref())?
            {
                return Ok(ControlFlow::Continue(()));
            }
            let command = match (&row, &current) {
                (None, _) if command == Command::Truncate => command,
                (None, _) => Command::Delete,
                (_, None) => Command::Insert,
                _ => Command::Update,
            };
            let writer = Writer {
                role: merge.role,
                command,
                is_lent: false,
            };
            let verb = super::compare::verb(base.as_ref(), current.as_ref());
            let reason = format!("the trunk has {verb} it, and the branch has truncated the table");
            let change = Change {
                key,
                slot,
                base,
                row,
                writer,
            };
            merge.decide(&target, &change, current.as_ref(), &reason, ctx)?;
            Ok(ControlFlow::Continue(()))
        };
        acting(&target.catalog, ctx, |ctx| {
            self.each_difference(keys::range_of(id, Some(0)), None, ctx, visit)
        })
    }
}
