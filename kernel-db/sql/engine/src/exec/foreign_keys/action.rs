//! CASCADE, SET NULL and SET DEFAULT: deletes or updates the child rows of some parent keys.

use bytes::Bytes;

use super::{Cause, Reference};
use crate::Value;
use crate::cast::{self, CastContext};
use crate::catalog::{ColumnDef, ReferentialAction};
use crate::exec::eval::eval;
use crate::exec::write::WRITE_LOCK;
use crate::exec::writer::{self, BATCH_ROWS, Claims, FEW_ROWS, RowWriter};
use crate::exec::{ExecCtx, Frame, keys, triggers};
use crate::plan::{Expr, Link, RowRules};
use kernel_base::error::Result;
use kernel_base::transaction::{Property, Purpose, SlotKey};

/// Child rows that are locked together. A recorded call has locked all at once, but so many do not
/// fit its tape.
const CHILDREN_AT_ONCE: usize = 2 * BATCH_ROWS;

/// The position of an event, and the key of a child row that refers to its parent.
type Child = (usize, Bytes);

/// The action for events that have the same foreign key and the same kind of cause.
pub(super) struct Action<'a> {
    pub link: &'a Link,
    pub kind: ReferentialAction,
    pub deletes: bool,
    pub rules: &'a RowRules,
    /// For SET DEFAULT, the default of each column of the foreign key.
    pub defaults: Vec<Expr>,
    pub events: &'a [Reference],
}

impl Action<'_> {
    pub fn run(&self, children: &[Child], ctx: &mut ExecCtx<'_>) -> Result<()> {
        let table = &self.rules.table;
        let may_be_locked = ctx.store.has(Property::MayBeLocked);
        for batch in children.chunks(CHILDREN_AT_ONCE) {
            let with_slot = |(_, key): &Child| (key.clone(), keys::slot_of_key(table, key));
            let rows: Vec<SlotKey> = batch.iter().map(with_slot).collect();
            if may_be_locked {
                // Above READ COMMITTED this fails for a row that is newer than the snapshot.
                ctx.store.lock_rows(&rows, WRITE_LOCK)?;
            }
            if batch.len() > 1 && ctx.store.kind().takes_locks() {
                self.announce(batch, &rows, ctx)?;
            }
            for ((event, _), row) in batch.iter().zip(&rows) {
                self.write(*event, row, ctx)?;
            }
        }
        Ok(())
    }

    /// Lets the store fetch the rows together, and then what their writes will lock. The writes read
    /// the rows again, because a trigger or an earlier event may change them.
    fn announce(&self, batch: &[Child], rows: &[SlotKey], ctx: &mut ExecCtx<'_>) -> Result<()> {
        ctx.store.announce(Purpose::Write, rows, &[])?;
        if !self.may_look_ahead(batch.len(), ctx) {
            return Ok(());
        }
        let mut claims = Claims::new(self.rules, None);
        claims.add_rows(rows);
        for ((event, _), row) in batch.iter().zip(rows) {
            let Some(old) = self.read(row, ctx)? else {
                continue;
            };
            let new = match self.new_row(*event, &old, ctx) {
                // The row's write reports the error in its turn.
                Err(error) if writer::is_about_a_row(&error) => {
                    ctx.raised = false;
                    break;
                }
                new => new?,
            };
            claims.add(Some(&old), new.as_deref(), ctx)?;
        }
        claims.announce(ctx)
    }

    /// True if the writes of so many rows have claims, and a first look at the rows goes unnoticed.
    fn may_look_ahead(&self, rows: usize, ctx: &ExecCtx<'_>) -> bool {
        let table = &self.rules.table;
        let is_key = |column: &usize| {
            let mut unique = table.indexes.iter().filter(|index| index.unique);
            table.primary_key.contains(column)
                || unique.any(|index| self.rules.index_inputs(index).contains(column))
        };
        let has_claims = if self.deletes {
            RowWriter::new(self.rules).deletes_have_claims(ctx)
        } else {
            let generated = self.rules.generated.iter().map(|value| &value.column);
            self.link.child.columns.iter().chain(generated).any(is_key)
        };
        // The order of a recorded call's reads is a stored format.
        has_claims
            && !ctx.is_taped
            && !self.defaults.iter().any(Expr::calls_volatile)
            && (rows > FEW_ROWS || !self.rules.has_before_row_trigger())
    }

    fn read(&self, (key, slot): &SlotKey, ctx: &mut ExecCtx<'_>) -> Result<Option<Vec<Value>>> {
        let stored = ctx.store.get_to_write(key, *slot)?;
        stored.map(|row| self.rules.decode(&row)).transpose()
    }

    fn write(&self, event: usize, row: &SlotKey, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let Some(old) = self.read(row, ctx)? else {
            return Ok(());
        };
        let mut new = self.new_row(event, &old, ctx)?;
        if !triggers::before_row(self.rules, Some(&old), new.as_deref_mut(), ctx)? {
            return Ok(());
        }
        match new {
            Some(new) => RowWriter::new(self.rules).update(&old, &new, ctx),
            None => RowWriter::new(self.rules).delete(&old, ctx),
        }
    }

    /// What the action makes of a child row. None if it deletes the row.
    fn new_row(
        &self,
        event: usize,
        old: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Value>>> {
        if self.deletes {
            return Ok(None);
        }
        let link = self.link;
        let cause = &self.events[event].cause;
        let listed = &link.key.delete_sets;
        let sets_all = listed.is_empty() || !matches!(cause, Cause::ParentDeleted);
        let mut new = old.to_vec();
        for (field, position) in link.child.columns.iter().enumerate() {
            if !sets_all && !listed.contains(&link.key.columns[field]) {
                continue;
            }
            new[*position] = match (self.kind, cause) {
                (ReferentialAction::Cascade, Cause::ParentUpdated(key)) => {
                    assigned_to(&key[field], &link.child.table.columns[*position])?
                }
                (ReferentialAction::SetDefault, _) => {
                    eval(&self.defaults[field], &Frame::new(&[]), ctx)?
                }
                _ => Value::Null,
            };
        }
        writer::generate(self.rules, &mut new, ctx)?;
        Ok(Some(new))
    }
}

fn assigned_to(value: &Value, column: &ColumnDef) -> Result<Value> {
    let context = CastContext::Assignment;
    let value = cast::cast(value, column.data_type, context)?;
    match column.max_len {
        Some(modifier) if !value.is_null() => cast::fit(value, modifier, context),
        _ => Ok(value),
    }
}
