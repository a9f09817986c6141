//! INSERT: rows of VALUES or of a query, and ON CONFLICT.
//!
//! As in UPDATE, a subquery sees its tables as they were before the statement: with one in it, all rows are evaluated before
//! the first is written. Under `RowRules::in_order`, each row is written as soon as it is computed.

use std::collections::HashSet;

use bytes::Bytes;

use super::branch::note_row_locks;
use super::counters::next_counter;
use super::eval::eval_all;
use super::heads::Fields;
use super::late_checks::LateChecks;
use super::policies::{self, Checked};
use super::spool::Spool;
use super::truth::truth;
use super::write::{assigned, lock_of, update_lock};
use super::writer::{
    BATCH_ROWS, Claims, FEW_ROWS, KeyState, RowWriter, conflict_of, duplicate, generate,
    is_about_a_row,
};
use super::{Done, ExecCtx, Frame, entries, keys, query, triggers};
use crate::Value;
use crate::catalog::Table;
use crate::codec;
use crate::plan::{Assignment, ConflictAction, ConflictTarget, Expr, Insert, InsertSource};
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Property, SLOTS};

pub fn insert(insert: &Insert, ctx: &mut ExecCtx<'_>, params: &[Value]) -> Result<Done> {
    let frame = Frame::new(params);
    let is_one = matches!(&insert.source, InsertSource::Values(rows) if rows.len() == 1);
    let checks_late = insert.rules.in_order
        && !is_one
        && insert.conflict.is_none()
        && ctx.store.kind().takes_locks();
    let mut insertion = Insertion {
        insert,
        frame: &frame,
        fields: insert.conflicting_fields(),
        has_unnested_keys: insert.has_unnested_keys(),
        updated: (!is_one).then(HashSet::new),
        late_checks: checks_late.then(|| LateChecks::new(ctx)),
        returned: Vec::new(),
        count: 0,
    };
    let written = write_rows(&mut insertion, ctx);
    // A duplicate key comes before an error in a later row.
    if let Some(checks) = &mut insertion.late_checks
        && written.as_ref().err().is_none_or(is_about_a_row)
    {
        checks.run(&insert.rules, ctx)?;
    }
    written.map(|()| Done::new("INSERT 0", insertion.count, insertion.returned))
}

fn write_rows(insertion: &mut Insertion<'_>, ctx: &mut ExecCtx<'_>) -> Result<()> {
    let insert = insertion.insert;
    let frame = insertion.frame;
    // Beside other transactions each key is locked, at another node perhaps: all of them at once.
    let in_order = insert.rules.in_order;
    let together = insert.subqueries || ctx.store.kind().takes_locks() && !in_order;
    match &insert.source {
        InsertSource::Values(rows) if insert.subqueries || rows.len() > 1 && together => {
            let made: Result<Vec<_>> = rows.iter().map(|e| eval_all(e, frame, ctx)).collect();
            let made = made?;
            triggers::begin_statement(&insert.rules, ctx)?;
            insertion.put_all(made, ctx)?;
        }
        InsertSource::Values(rows) => {
            triggers::begin_statement(&insert.rules, ctx)?;
            for exprs in rows {
                let row = eval_all(exprs, frame, ctx)?;
                insertion.put_one(row, ctx)?;
            }
        }
        InsertSource::Query { query, columns } if in_order => {
            triggers::begin_statement(&insert.rules, ctx)?;
            query::run(query, frame, ctx, &mut |ctx, row| {
                let row = eval_all(columns, &frame.with_row(&row), ctx)?;
                insertion.put_one(row, ctx).map(|()| true)
            })?;
        }
        InsertSource::Query { query, columns } => {
            // The query is read to its end before the first row is written.
            let mut spool = Spool::default();
            query::run(query, frame, ctx, &mut |ctx, row| {
                spool.push(row, ctx).map(|()| true)
            })?;
            triggers::begin_statement(&insert.rules, ctx)?;
            let mut made = Vec::new();
            for batch in spool.batches() {
                for row in batch? {
                    let row = eval_all(columns, &frame.with_row(&row), ctx)?;
                    if together {
                        made.push(row);
                    } else {
                        insertion.put_one(row, ctx)?;
                    }
                }
                // Subqueries are evaluated for all rows before the first is written.
                if !insert.subqueries {
                    insertion.put_all(std::mem::take(&mut made), ctx)?;
                }
            }
            if !made.is_empty() {
                insertion.put_all(made, ctx)?;
            }
        }
    }
    Ok(())
}

/// An INSERT under way.
struct Insertion<'a> {
    insert: &'a Insert,
    frame: &'a Frame<'a>,
    /// What ON CONFLICT needs of an existing row.
    fields: Fields,
    has_unnested_keys: bool,
    /// Keys of rows that ON CONFLICT DO UPDATE may not meet again; none where a single row is inserted.
    updated: Option<HashSet<Vec<u8>>>,
    /// Present if the keys of a row may be checked after it is written.
    late_checks: Option<LateChecks>,
    returned: Vec<Vec<Value>>,
    count: u64,
}

/// What was evaluated for a row before the first one was written.
struct Early {
    /// Key of the row in its way, which ON CONFLICT DO UPDATE changes.
    in_the_way: Option<Vec<u8>>,
    /// The row that is written; none if DO UPDATE leaves the other one as it is.
    row: Option<Vec<Value>>,
    returned: Option<Vec<Value>>,
}

impl Insertion<'_> {
    #[inline]
    fn put_one(&mut self, mut row: Vec<Value>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let rules = &self.insert.rules;
        if self.has_unnested_keys {
            reach_partition(&rules.table, &row, ctx)?;
        }
        triggers::generate_early(rules, &mut row, ctx)?;
        if !triggers::before_row(rules, None, Some(&mut row), ctx)? {
            // As in PostgreSQL, COPY counts the rows that an INSTEAD OF trigger skips.
            self.count += u64::from(rules.table.is_view && triggers::copying(ctx).is_some());
            return Ok(());
        }
        if rules.table.is_view {
            return self.report(&row, false, None, ctx);
        }
        let early = self.early(&row, ctx)?;
        self.put(row, early, ctx)
    }

    fn put_all(&mut self, mut rows: Vec<Vec<Value>>, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let rules = &self.insert.rules;
        // A BEFORE trigger may change a row's keys, and it sees the rows before its own.
        if rules.has_before_row_trigger() {
            if rows.len() > FEW_ROWS
                && self.insert.conflict.is_none()
                && ctx.store.kind().takes_locks()
            {
                self.late_checks.get_or_insert_with(|| LateChecks::new(ctx));
            }
            return rows.into_iter().try_for_each(|row| self.put_one(row, ctx));
        }
        rows.iter_mut()
            .try_for_each(|row| generate(rules, row, ctx))?;
        let mut early = Vec::new();
        if self.insert.subqueries {
            for batch in rows.chunks(BATCH_ROWS) {
                if self.insert.conflict.is_some() {
                    self.announce(batch, ctx)?;
                }
                for row in batch {
                    early.push(self.early(row, ctx)?);
                }
            }
        }
        let mut early = early.into_iter();
        for batch in rows.chunks_mut(BATCH_ROWS) {
            self.announce(batch, ctx)?;
            for row in batch {
                self.put(std::mem::take(row), early.next().flatten(), ctx)?;
            }
        }
        Ok(())
    }

    /// Lets the store fetch together what the writes of `rows` will lock.
    fn announce(&self, rows: &[Vec<Value>], ctx: &mut ExecCtx<'_>) -> Result<()> {
        if !ctx.store.kind().takes_locks() {
            return Ok(());
        }
        let mut claims = Claims::new(&self.insert.rules, self.fields);
        for row in rows {
            claims.add(None, Some(row), ctx)?;
        }
        claims.announce(ctx)?;
        match &self.insert.conflict {
            // The order of a recorded call's reads is a stored format.
            Some(conflict) if rows.len() > 1 && !ctx.is_taped => {
                claims.announce_conflicts(rows, conflict, ctx)
            }
            _ => Ok(()),
        }
    }

    /// Evaluates what is to be shown of a row and what ON CONFLICT makes of the one in its way, if subqueries stand there.
    fn early(&self, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<Option<Early>> {
        if !self.insert.subqueries {
            return Ok(None);
        }
        let rules = &self.insert.rules;
        let conflict = self.insert.conflict.as_ref();
        let key = keys::row_key(&rules.table, row);
        let found = match conflict {
            Some(_) => conflict_of(rules, row, &key, conflict, self.fields, ctx)?,
            None => None,
        };
        let (in_the_way, row) = match found {
            None => (None, Some(row.to_vec())),
            Some((existing, target)) => {
                let Some(ConflictAction::Update {
                    assignments,
                    filter,
                }) = self.action(target)
                else {
                    return Ok(None);
                };
                let mut both = self.existing(&existing, ctx)?;
                both.extend_from_slice(row);
                let new = self.changed(&both, assignments, filter.as_ref(), ctx)?;
                (Some(keys::row_key(&rules.table, &both)), new)
            }
        };
        let returned = match (&self.insert.returning, &row) {
            (Some(returning), Some(row)) => {
                Some(self.returned_of(returning, row, in_the_way.is_some(), ctx)?)
            }
            _ => None,
        };
        Ok(Some(Early {
            in_the_way,
            row,
            returned,
        }))
    }

    fn put(
        &mut self,
        mut row: Vec<Value>,
        early: Option<Early>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let rules = &self.insert.rules;
        let table = &rules.table;
        if table.hidden_row_id
            && let Some(last) = row.last_mut()
        {
            *last = new_row_id(table, ctx)?;
        }
        RowWriter::new(rules).check_new(&row, ctx)?;
        let key = keys::pooled_row_key(table, &row);
        let conflict = self.insert.conflict.as_ref();
        let is_deferred = match &mut self.late_checks {
            Some(checks) => checks.defer(rules, &row, &key, ctx)?,
            None => false,
        };
        let found = match is_deferred {
            true => None,
            false => conflict_of(rules, &row, &key, conflict, self.fields, ctx)?,
        };
        let is_update = found.is_some();
        let (row, early) = match found {
            None => {
                if let Some(updated) = &mut self.updated
                    && conflict.is_some_and(|c| matches!(c.action, ConflictAction::Update { .. }))
                {
                    updated.insert(key.to_vec());
                }
                RowWriter::new(rules).insert(&row, &key, KeyState::Free, ctx)?;
                (row, early.filter(|e| e.in_the_way.is_none()))
            }
            Some((existing, target)) => match self.resolve(&existing, target, row, early, ctx)? {
                Some(written) => written,
                None => return Ok(()),
            },
        };
        self.report(&row, is_update, early, ctx)
    }

    /// Counts a row that was written, and computes its RETURNING list.
    #[inline]
    fn report(
        &mut self,
        row: &[Value],
        is_update: bool,
        early: Option<Early>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        self.count += 1;
        if let Some(returning) = &self.insert.returning {
            self.returned.push(match early.and_then(|e| e.returned) {
                Some(returned) => returned,
                None => self.returned_of(returning, row, is_update, ctx)?,
            });
        }
        Ok(())
    }

    fn returned_of(
        &self,
        list: &[Expr],
        row: &[Value],
        is_update: bool,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Vec<Value>> {
        if !self.insert.returns_xmax {
            return eval_all(list, &self.frame.with_row(row), ctx);
        }
        let row = [row, &[Value::Int4(is_update.into())]].concat();
        eval_all(list, &self.frame.with_row(&row), ctx)
    }

    /// What ON CONFLICT does about a conflict of this kind; none if it is an error.
    fn action(&self, target: ConflictTarget) -> Option<&ConflictAction> {
        let conflict = self.insert.conflict.as_ref();
        conflict.filter(|c| c.handles(target)).map(|c| &c.action)
    }

    /// The row in the way, locked, with room for the proposed one behind it.
    fn existing(&self, bytes: &Bytes, ctx: &mut ExecCtx<'_>) -> Result<Vec<Value>> {
        let rules = &self.insert.rules;
        let mut old = Vec::with_capacity(2 * rules.types.len());
        codec::row::decode_into(&*rules.table.arranged(bytes)?, &rules.types, &mut old)?;
        if ctx.store.kind().takes_locks()
            || rules.changes_key && ctx.store.has(Property::MayBeLocked)
        {
            ctx.store
                .lock_rows(&[lock_of(&rules.table, &old)], update_lock(rules))?;
        }
        Ok(old)
    }

    /// DO NOTHING about a row that the transaction's snapshot does not have would tell of a later moment, without a trace that others could
    /// be checked against.
    fn must_be_seen(&self, existing: &Bytes, ctx: &mut ExecCtx<'_>) -> Result<()> {
        if !ctx.store.has(Property::SeesOneMoment) {
            return Ok(());
        }
        let rules = &self.insert.rules;
        let row = rules.decode(existing)?;
        let (key, slot) = lock_of(&rules.table, &row);
        match ctx.store.get(&key, slot)? {
            Some(_) => Ok(()),
            None => Err(Error::new(
                sqlstate::SERIALIZATION_FAILURE,
                "could not serialize access due to concurrent update",
            )),
        }
    }

    /// What DO UPDATE makes of a row, which has the proposed one behind it; none if its WHERE leaves the row as it is.
    fn changed(
        &self,
        both: &[Value],
        assignments: &[Assignment],
        filter: Option<&Expr>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<Vec<Value>>> {
        let (seen, old) = (
            self.frame.with_row(both),
            &both[..self.insert.rules.types.len()],
        );
        // Before the statement's own expressions, which could reveal the row.
        policies::check(&self.insert.rules, Checked::Conflicting, old, ctx)?;
        if let Some(filter) = filter
            && truth(filter, &seen, ctx)? != Some(true)
        {
            return Ok(None);
        }
        assigned(&self.insert.rules, old, assignments, &seen, ctx).map(Some)
    }

    /// A row whose key is taken: the row written in its place, if any.
    fn resolve(
        &mut self,
        existing: &Bytes,
        target: ConflictTarget,
        row: Vec<Value>,
        early: Option<Early>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<Option<(Vec<Value>, Option<Early>)>> {
        let rules = &self.insert.rules;
        let table = &rules.table;
        let (assignments, filter) = match self.action(target) {
            None => {
                entries::check_rival_unread(rules, existing, ctx)?;
                return Err(duplicate(rules, target, &row, ctx));
            }
            Some(ConflictAction::Nothing) => {
                return self.must_be_seen(existing, ctx).map(|()| None);
            }
            Some(ConflictAction::Update {
                assignments,
                filter,
            }) => (assignments, filter.as_ref()),
        };
        let mut both = self.existing(existing, ctx)?;
        both.extend(row);
        let old = &both[..rules.types.len()];
        let old_key = || keys::row_key(table, old);
        let updated = self.updated.as_ref();
        if updated.is_some_and(|updated| updated.contains(&old_key()))
            || ctx.has_earlier_writes() && ctx.was_written(&old_key())
        {
            return Err(met_twice());
        }
        // Another row than before the statement, if that one was moved by it.
        let mut early = early.filter(|e| e.in_the_way.as_ref() == Some(&old_key()));
        let new = match &mut early {
            Some(early) => early.row.take(),
            None => self.changed(&both, assignments, filter, ctx)?,
        };
        let Some(mut new) = new else {
            // The statement has only locked the row.
            note_row_locks(&[lock_of(table, old)], update_lock(rules).mode, ctx)?;
            return Ok(None);
        };
        if !triggers::before_row(rules, Some(old), Some(&mut new), ctx)? {
            return Ok(None);
        }
        early.take_if(|_| rules.has_before_row_trigger());
        if let Some(updated) = &mut self.updated {
            updated.insert(keys::row_key(table, &new));
        }
        RowWriter::new(rules).update(old, &new, ctx)?;
        Ok(Some((new, early)))
    }
}

#[cold]
pub(super) fn met_twice() -> Error {
    let message = "ON CONFLICT DO UPDATE command cannot affect row a second time";
    Error::new(sqlstate::CARDINALITY_VIOLATION, message).hint(
        "Ensure that no rows proposed for insertion within the same command have duplicate \
         constrained values.",
    )
}

/// For a row whose partition key the statement's route does not cover.
pub(super) fn reach_partition(table: &Table, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let partitions = ctx.env.partitions.max(1);
    let partition = keys::slot_of(table, row).map(|slot| u32::from(slot) % partitions);
    if partition == Some(ctx.env.partition) {
        return Ok(());
    }
    ctx.leave_partition()
}

/// A row id of this partition: its slot is one that this partition owns, now and after slots move.
pub(super) fn new_row_id(table: &Table, ctx: &mut ExecCtx<'_>) -> Result<Value> {
    let count = next_counter(table, ctx)?;
    // The ids of a table with a home take all slots in turn, because it may be spread later.
    let slot = table.home.map_or(ctx.env.partition.into(), |_| count) % u64::from(SLOTS);
    let id = count
        .checked_mul(u64::from(SLOTS))
        .and_then(|n| i64::try_from(n + slot).ok());
    id.map(Value::Int8).ok_or_else(|| {
        Error::limit_exceeded(format!("table \"{}\" has no row ids left", table.name))
    })
}
