//! Compiled INSERT, with ON CONFLICT.
//!
//! DO UPDATE of several rows is compiled only if the primary key alone can conflict. The keys that
//! were written then show whether the statement meets a row twice.

use bytes::Bytes;

use super::rewrite::{Rewrite, StoredRow};
use super::scalar::{self, Scalar, all_hold};
use super::select::{Select, general_rows};
use super::{Compiler, Rows};
use crate::exec::arena::Pooled;
use crate::exec::heads::Fields;
use crate::exec::insert::{met_twice, reach_partition};
use crate::exec::write::{lock_row, update_lock};
use crate::exec::writer::{KeyState, RowWriter, conflict_of, duplicate, generate};
use crate::exec::{ExecCtx, Frame, keys};
use crate::plan::{self, ConflictAction, ConflictTarget, InsertSource, RowRules};
use crate::{DataType, Value, codec};
use kernel_base::error::Result;
use kernel_base::head::LARGE_BYTES_MIN;
use kernel_base::transaction::Property;

/// A longer list usually runs once, so compiling it would cost more than it saves.
const VALUES_ROWS_MAX: usize = 64;

pub(super) struct Insert {
    /// For each row of VALUES, or for all rows of the query: one value for each column of the table.
    values: Vec<Vec<Scalar>>,
    /// None for VALUES, and for a query that only the general executor runs.
    query: Option<Select>,
    /// Only the primary key can conflict, and a conflict is an error. One lookup then both checks
    /// the key and writes the row.
    is_fused: bool,
    upsert: Option<Upsert>,
    /// What ON CONFLICT needs of an existing row.
    fields: Fields,
    /// As `plan::Insert::replaces_rows`.
    replaces_rows: bool,
    /// As `plan::Insert::has_unnested_keys`.
    has_unnested_keys: bool,
    /// DO UPDATE gets several rows.
    may_meet_twice: bool,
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
        let (values, query) = match &plan.source {
            _ if table.hidden_row_id || plan.returns_xmax => return None,
            InsertSource::Values(rows) if rows.len() > VALUES_ROWS_MAX => return None,
            InsertSource::Values(rows) => (&rows[..], None),
            InsertSource::Query { query, columns } => {
                self.keeps_state = true;
                let mut select = self.select(query);
                select.iter_mut().for_each(|own| own.is_inserted = true);
                (std::slice::from_ref(columns), select)
            }
        };
        let is_one = matches!(&plan.source, InsertSource::Values(rows) if rows.len() == 1);
        let has_unique_index = table.indexes.iter().any(|index| index.unique);
        let upsert = match plan.conflict.as_ref().map(|conflict| &conflict.action) {
            Some(ConflictAction::Update { .. })
                if !is_one && (has_unique_index || self.is_taped) =>
            {
                return None;
            }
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
            values: values.iter().map(|row| self.scalars(row)).collect(),
            query,
            is_fused: plan.conflict.is_none() && !has_unique_index,
            has_unnested_keys: plan.has_unnested_keys(),
            may_meet_twice: upsert.is_some() && !is_one,
            upsert,
            fields: plan.conflicting_fields(),
            replaces_rows: plan.replaces_rows(),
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
        let (mut rows, mut row) = (Rows::new("INSERT 0"), Pooled::new());
        let mut written = self
            .may_meet_twice
            .then(foldhash::HashSet::<Vec<u8>>::default);
        let mut put = |values: &[Scalar], input: &[Value], ctx: &mut ExecCtx<'_>| {
            row.clear();
            scalar::extend(&mut row, values, &frame.with_row(input), ctx)?;
            generate(&plan.rules, &mut row, ctx)?;
            if self.has_unnested_keys {
                reach_partition(&plan.rules.table, &row, ctx)?;
            }
            RowWriter::new(&plan.rules).check_new(&row, ctx)?;
            let key = keys::pooled_row_key(&plan.rules.table, &row);
            if written.as_ref().is_some_and(|keys| keys.contains(&key[..])) {
                return Err(met_twice());
            }
            if !self.write(plan, &key, &mut row, frame, ctx)? {
                return Ok(());
            }
            if let Some(keys) = &mut written {
                keys.insert(key.to_vec());
            }
            rows.count += 1;
            let returning = self.returning.as_ref();
            returning.map_or(Ok(()), |list| rows.push(list, &frame.with_row(&row), ctx))
        };
        if let InsertSource::Query { query, .. } = &plan.source {
            // The query is read to its end before the first row is written.
            let found = match &self.query {
                Some(select) if select.can_run(ctx) => select.run(query, frame, ctx, usize::MAX)?,
                _ => general_rows(query, false, usize::MAX, frame, ctx)?,
            };
            found
                .iter()
                .try_for_each(|input| put(&self.values[0], input, ctx))?;
        } else {
            self.values
                .iter()
                .try_for_each(|values| put(values, &[], ctx))?;
        }
        Ok(rows)
    }

    /// False if ON CONFLICT leaves the table as it is. Otherwise `row` begins with the written row.
    fn write(
        &self,
        plan: &plan::Insert,
        key: &[u8],
        row: &mut Pooled<Value>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        let rules = &plan.rules;
        let conflict = plan.conflict.as_ref();
        // For a small row the lookup pays: it spares apply its own, and finds the end of a series.
        let state = if self.replaces_rows
            && codec::row::length_max(row) >= LARGE_BYTES_MIN
            && ctx.store.has(Property::AllowsBlindWrites)
        {
            KeyState::Irrelevant
        } else if self.is_fused {
            KeyState::Unchecked
        } else if let Some((stored, target)) =
            conflict_of(rules, row, key, conflict, self.fields, ctx)?
        {
            if !conflict.is_some_and(|conflict| conflict.handles(target)) {
                return Err(duplicate(rules, target, row, ctx));
            }
            return match &self.upsert {
                Some(upsert) => upsert.run(rules, &stored, row, frame, ctx),
                None => Ok(false),
            };
        } else {
            KeyState::Free
        };
        if !RowWriter::new(rules).insert(row, key, state, ctx)? {
            return Err(duplicate(rules, ConflictTarget::PrimaryKey, row, ctx));
        }
        Ok(true)
    }
}

impl Upsert {
    /// Updates the row `stored`, unless the filter leaves it out. `row` is the proposed row, and
    /// afterwards begins with the written one.
    #[inline]
    fn run(
        &self,
        rules: &RowRules,
        stored: &Bytes,
        row: &mut Pooled<Value>,
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        let stored = rules.table.arranged(stored)?;
        let mut both = Pooled::new();
        codec::row::decode_wanted(&stored, &self.wanted, &mut both)?;
        lock_row(&rules.table, &both, update_lock(rules), ctx)?;
        both.append(row);
        if !all_hold(&self.filter, &frame.with_row(&both), ctx)? {
            return Ok(false);
        }
        let key = keys::pooled_row_key(&rules.table, &both);
        self.rewrite.apply(
            rules,
            StoredRow::of_overlay(&key, &stored),
            &mut both,
            frame,
            ctx,
        )?;
        *row = both;
        Ok(true)
    }
}
