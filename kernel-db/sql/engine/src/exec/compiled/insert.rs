//! Compiled INSERT of one row, with ON CONFLICT.

use super::rewrite::Rewrite;
use super::scalar::{self, Scalar, all_hold};
use super::{Compiler, Rows};
use crate::exec::arena::Pooled;
use crate::exec::policies::{self, Checked};
use crate::exec::write::{
    check_row, conflict_of, duplicate, generate, insert_row, lock_row, put_row, update_lock,
};
use crate::exec::{ExecCtx, Frame, capture, foreign_keys, keys};
use crate::plan::{self, ConflictAction, ConflictTarget, InsertSource};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;

pub(super) struct Insert {
    /// One for each column of the table.
    values: Vec<Scalar>,
    /// Only the primary key can conflict, and a conflict is an error. One lookup then both checks
    /// the key and writes the row.
    is_fused: bool,
    upsert: Option<Upsert>,
    returning: Option<Vec<Scalar>>,
}

/// ON CONFLICT DO UPDATE.
struct Upsert {
    filter: Vec<Scalar>,
    rewrite: Rewrite,
    /// Of the existing row.
    wanted: Vec<Option<DataType>>,
}

impl Compiler {
    pub(super) fn insert(&mut self, plan: &plan::Insert) -> Option<Insert> {
        let table = &plan.rules.table;
        let mut wanted = self.wanted(&plan.rules, plan.subqueries)?;
        let values = match &plan.source {
            InsertSource::Values(rows) if rows.len() == 1 && !table.hidden_row_id => &rows[0],
            _ => return None,
        };
        let upsert = match plan.conflict.as_ref().map(|conflict| &conflict.action) {
            Some(ConflictAction::Update {
                assignments,
                filter,
            }) => {
                wanted.read_by(filter.iter().chain(plan.returning.iter().flatten()));
                Some(Upsert {
                    filter: self.scalars(filter),
                    rewrite: self.rewrite(assignments, &mut wanted)?,
                    wanted: wanted.finish(),
                })
            }
            _ => None,
        };
        Some(Insert {
            values: self.scalars(values),
            is_fused: plan.conflict.is_none() && !table.indexes.iter().any(|index| index.unique),
            upsert,
            returning: plan.returning.as_ref().map(|list| self.scalars(list)),
        })
    }
}

impl Insert {
    pub fn run(
        &self,
        plan: &plan::Insert,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Rows> {
        let mut row = Pooled::new();
        scalar::extend(&mut row, &self.values, frame, ctx)?;
        generate(&plan.rules, &mut row, ctx)?;
        policies::check(&plan.rules, Checked::Inserted, &row, ctx)?;
        check_row(&plan.rules, &row, frame, ctx)?;
        let mut rows = Rows::new("INSERT 0");
        if self.write(plan, &mut row, frame, ctx)? {
            rows.count = 1;
            if let Some(returning) = &self.returning {
                rows.push(returning, &frame.with_row(&row), ctx)?;
            }
        }
        Ok(rows)
    }

    /// False if ON CONFLICT leaves the table as it is. Otherwise `row` begins with the written row.
    fn write(
        &self,
        plan: &plan::Insert,
        row: &mut Pooled<Value>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        let (rules, conflict) = (&plan.rules, plan.conflict.as_ref());
        let key = keys::pooled_row_key(&rules.table, row);
        if self.is_fused {
            if !insert_row(rules, row, &key, ctx)? {
                return Err(duplicate(rules, ConflictTarget::PrimaryKey, row, ctx));
            }
        } else if let Some((stored, target)) = conflict_of(rules, row, &key, conflict, ctx)? {
            if !conflict.is_some_and(|conflict| conflict.handles(target)) {
                return Err(duplicate(rules, target, row, ctx));
            }
            let Some(upsert) = &self.upsert else {
                return Ok(false);
            };
            let stored = rules.table.arranged(&stored)?;
            let mut both = Pooled::new();
            codec::row::decode_wanted(&stored, &upsert.wanted, &mut both)?;
            lock_row(&rules.table, &both, update_lock(rules), ctx)?;
            both.append(row);
            if !all_hold(&upsert.filter, &frame.with_row(&both), ctx)? {
                return Ok(false);
            }
            (upsert.rewrite).apply(rules, &stored, &mut both, frame, ctx)?;
            *row = both;
            return Ok(true);
        } else {
            put_row(rules, row, &key, ctx)?;
        }
        foreign_keys::note(rules, None, Some(row), ctx);
        capture::write(&rules.table, None, Some(row), ctx)?;
        Ok(true)
    }
}
