//! Rows that another transaction has changed between a cursor's read and its lock.
//!
//! Any other statement starts over in that case. A cursor cannot, because rows have left it. As in
//! PostgreSQL at READ COMMITTED, it returns the newest version if that still meets the conditions
//! beside the same rows of the other tables.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::exec::eval::eval_all;
use crate::exec::truth::all_hold;
use crate::exec::{ExecCtx, Frame, policies, row_locks};
use crate::plan::{Expr, Query, QueryBody, Source, Step, TableLock, Unplanned};
use crate::{Value, codec};
use kernel_base::error::Result;

pub(super) struct Recheck {
    from: Arc<Unplanned>,
    project: Vec<Expr>,
    /// Each lock with the position of its table in `from.steps`.
    locks: Vec<(TableLock, usize)>,
    /// The places that the conditions and the select list read.
    places: BTreeSet<usize>,
}

impl Recheck {
    /// None unless the query locks rows, and FROM has only tables and functions in inner and left
    /// joins.
    pub fn of(query: &Query) -> Option<Self> {
        let QueryBody::Select { project, .. } = &query.body else {
            return None;
        };
        let from = query.as_written.clone()?;
        let is_plain = |step: &Step| {
            matches!(step.source, Source::Table { .. } | Source::Functions { .. })
                && !step.kind.keeps_right()
        };
        if query.locks.is_empty() || !from.steps.iter().all(is_plain) {
            return None;
        }
        let mut locks = Vec::new();
        for lock in &query.locks {
            let place = *lock.key.first()?;
            let mut steps = from.steps.iter();
            let step = steps.position(|step| place < step.offset + step.width)?;
            locks.push((lock.clone(), step));
        }
        let mut places = BTreeSet::new();
        let joins = from.steps.iter().flat_map(|step| &step.on);
        for expr in joins.chain(&from.conditions).chain(project) {
            expr.columns(&mut |place| places.extend([place]));
        }
        Some(Self {
            from,
            project: project.clone(),
            locks,
            places,
        })
    }

    /// Adds what it reads to `places`, and makes the planned `steps` decode that. They need not
    /// decode a column that only their access path tests.
    pub fn want_columns(&self, steps: &mut [Step], places: &mut BTreeSet<usize>) {
        places.extend(&self.places);
        for step in steps {
            if let Source::Table { table, wanted, .. } = &mut step.source {
                let types = table.types();
                wanted.resize(types.len(), None);
                for (column, data_type) in types.into_iter().enumerate() {
                    if self.places.contains(&(step.offset + column)) {
                        wanted[column] = Some(data_type);
                    }
                }
            }
        }
    }

    /// `made` is the select list over `row`, whose locks are held. Returns it for the newest rows.
    pub fn run(
        &self,
        made: Vec<Value>,
        mut row: Vec<Value>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Value>>> {
        let mut has_changed = false;
        for (lock, step) in &self.locks {
            let Some((key, slot)) = row_locks::behind(lock, &row) else {
                continue;
            };
            let Some(stored) = ctx.read(&key, slot)? else {
                return Ok(None);
            };
            let step = &self.from.steps[*step];
            let stored = lock.table.arranged(&stored)?;
            let types = lock.table.types();
            if let Some(guard) = step.guard()
                && !policies::is_visible(guard, &stored, &types, ctx)?
            {
                return Ok(None);
            }
            for (place, value) in (step.offset..).zip(codec::row::decode(&stored, &types)?) {
                if self.places.contains(&place) && row[place] != value {
                    row[place] = value;
                    has_changed = true;
                }
            }
        }
        if !has_changed {
            return Ok(Some(made));
        }
        for step in &self.from.steps {
            if all_hold(&step.on, &frame.with_row(&row), ctx)? {
                continue;
            }
            if !step.kind.keeps_left() {
                return Ok(None);
            }
            for value in row.iter_mut().skip(step.offset).take(step.width) {
                *value = Value::Null;
            }
        }
        let frame = frame.with_row(&row);
        if !all_hold(&self.from.conditions, &frame, ctx)? {
            return Ok(None);
        }
        eval_all(&self.project, &frame, ctx).map(Some)
    }
}
