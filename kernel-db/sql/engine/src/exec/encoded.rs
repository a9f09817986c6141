//! A bulk INSERT in two steps, so that several threads can share a load.
//!
//! [`RowEncoder`] turns values into stored rows, keys and index entries. It needs no transaction.
//! [`EncodedRows`] then only checks that the keys are free, and writes them.
//!
//! An error of either step does not say which row is wrong. The caller finds that out with a plain
//! INSERT of the same rows.

use std::mem::replace;
use std::sync::Arc;

use bytes::Bytes;
use kernel_base::context::Context;
use kernel_base::error::{Error, Result};
use kernel_base::transaction::{Budget, SlotKey};

use super::entries::Entry;
use super::eval::eval;
use super::insert::new_row_id;
use super::writer::{RowWriter, check_length, check_modifiers, check_row, check_type, generate};
use super::{Done, ExecCtx, Frame, NoStore, detached_env, keys};
use crate::cast::{self, CastContext};
use crate::functions::Volatility;
use crate::plan::{Expr, InsertSource, Plan, RowRules};
use crate::prepare::Prepared;
use crate::{Category, Value, codec};

/// Steps for one batch. Nothing can cancel the encoder, so it leaves costlier batches to INSERT.
const STEPS_MAX: u64 = 1_000_000;

/// Appends the parameters of the next row to an empty list. Returns false after the last row.
pub type NextRow<'n> = dyn FnMut(&mut Vec<Value>) -> Result<bool> + 'n;

pub struct RowEncoder {
    insert: Arc<Prepared>,
    context: Arc<Context>,
}

pub struct EncodedRows {
    insert: Arc<Prepared>,
    /// Without a primary key there are no keys yet, and the rows lack their last field, the row id.
    keys: Vec<SlotKey>,
    rows: Vec<Bytes>,
    entries: Vec<Entry>,
}

/// Byte strings that share one allocation.
#[derive(Default)]
struct Packed {
    data: Vec<u8>,
    ends: Vec<usize>,
}

impl Packed {
    /// Ends the string that was appended to `data` last, and returns its length.
    fn end(&mut self) -> usize {
        let start = self.ends.last().copied().unwrap_or(0);
        self.ends.push(self.data.len());
        self.data.len() - start
    }

    fn into_strings(self) -> impl Iterator<Item = Bytes> {
        let (data, mut start) = (Bytes::from(self.data.into_boxed_slice()), 0);
        self.ends
            .into_iter()
            .map(move |end| data.slice(replace(&mut start, end)..end))
    }
}

/// The rules and the only row of VALUES, without a hidden row id.
fn parts(insert: &Prepared) -> Option<(&RowRules, &[Expr])> {
    let Plan::Insert(plan) = &insert.plan else {
        return None;
    };
    let InsertSource::Values(rows) = &plan.source else {
        return None;
    };
    let is_plain = rows.len() == 1 && plan.conflict.is_none() && plan.returning.is_none();
    let width = plan.rules.table.visible_columns().len();
    is_plain.then(|| (&plan.rules, &rows[0][..width]))
}

/// True if the value depends only on the row and on the session's settings.
fn needs_no_transaction(expr: &Expr) -> bool {
    let mut is_local = true;
    expr.walk(&mut |part| {
        is_local &= match part {
            Expr::Function { function, .. } => function.volatility == Volatility::Immutable,
            // A text such as `now` stands for the transaction's time.
            Expr::Cast { expr, to, .. } => {
                matches!(**expr, Expr::Param(_))
                    || !matches!(to.category(), Category::DateTime | Category::Array)
            }
            Expr::Subquery { .. }
            | Expr::Routine(_)
            | Expr::NextVal(_)
            | Expr::CurrVal(_)
            | Expr::PartitionOf(_)
            | Expr::Lookup { .. } => false,
            _ => true,
        }
    });
    is_local
}

impl RowEncoder {
    /// `insert` has one row of VALUES, which uses each parameter once. None if a row needs its
    /// transaction: for triggers, policies, sequences and functions that are not immutable.
    pub fn new(insert: &Arc<Prepared>, context: Arc<Context>) -> Option<Self> {
        let (rules, values) = parts(insert)?;
        let table = &rules.table;
        let id_comes_last = table.stored_fields.is_empty() && table.all_indexes().next().is_none();
        let suits = !insert.inserts_with_triggers()
            && !RowWriter::new(rules).needs().transaction
            && (id_comes_last || !table.hidden_row_id)
            && (rules.expressions().chain(values)).all(needs_no_transaction);
        let insert = Arc::clone(insert);
        suits.then_some(Self { insert, context })
    }

    pub fn encode(&self, next: &mut NextRow<'_>) -> Result<EncodedRows> {
        let (rules, values) = parts(&self.insert).ok_or_else(outdated)?;
        let (table, mut store, mut env) = (&rules.table, NoStore, detached_env());
        (env.budget, env.context) = (Budget::new(STEPS_MAX), Some(Arc::clone(&self.context)));
        let ctx = &mut ExecCtx::new(&mut store, &mut env, self.insert.catalog(), None);
        let (mut row_keys, mut rows) = (Packed::default(), Packed::default());
        let (mut slots, mut entries) = (Vec::new(), Vec::new());
        let (mut params, mut row, prefix) = (Vec::new(), Vec::new(), keys::start(table.id, 0));
        while next(&mut params)? {
            row.clear();
            for value in values {
                row.push(take(value, &mut params, ctx)?);
            }
            params.clear();
            generate(rules, &mut row, ctx)?;
            check_modifiers(rules, &row, |_| true)?;
            check_row(rules, &row, ctx)?;
            for (column, value) in table.columns.iter().zip(&row) {
                check_type(column, value)?;
            }
            table.encode_row(&mut rows.data, &row)?;
            check_length(table, rows.end())?;
            if table.hidden_row_id {
                continue;
            }
            row_keys.data.extend_from_slice(&prefix);
            keys::append_primary(&mut row_keys.data, table, &row);
            row_keys.end();
            slots.push(keys::slot_of(table, &row));
            for index in table.all_indexes() {
                if index.is_inverted() {
                    entries.append(&mut Entry::all(rules, index, &row, ctx)?);
                } else {
                    entries.extend(Entry::compute(rules, index, &row, ctx)?);
                }
            }
        }
        Ok(EncodedRows {
            insert: Arc::clone(&self.insert),
            keys: row_keys.into_strings().zip(slots).collect(),
            rows: rows.into_strings().collect(),
            entries,
        })
    }
}

/// Evaluates one of the VALUES. It moves a parameter instead of copying it.
#[inline]
fn take(value: &Expr, params: &mut [Value], ctx: &mut ExecCtx<'_>) -> Result<Value> {
    if let Expr::Param(at) = value {
        return Ok(replace(&mut params[*at], Value::Null));
    }
    if let Expr::Cast {
        expr,
        to,
        max_len: Some(modifier),
        explicit: false,
        ..
    } = value
        && let Expr::Param(at) = **expr
        && params[at].is_of(*to)
    {
        let param = replace(&mut params[at], Value::Null);
        return cast::fit(param, *modifier, CastContext::Assignment);
    }
    eval(value, &Frame::new(params), ctx)
}

impl EncodedRows {
    /// Writes the rows. 55000 unless they were encoded for the plan `insert`.
    pub(crate) fn insert(&self, insert: &Prepared, ctx: &mut ExecCtx<'_>) -> Result<Done> {
        let parts = parts(insert).filter(|_| std::ptr::eq(insert, &*self.insert));
        let (rules, _) = parts.ok_or_else(outdated)?;
        let write = |ctx: &mut ExecCtx<'_>| self.write(rules, ctx);
        super::with_events(ctx, |ctx| super::as_statement(ctx, write))?;
        Ok(Done::new("INSERT 0", self.rows.len() as u64, Vec::new()))
    }

    fn write(&self, rules: &RowRules, ctx: &mut ExecCtx<'_>) -> Result<()> {
        let writer = RowWriter::new(rules);
        let are_free = if rules.table.hidden_row_id {
            let numbered = self.rows.iter().map(|row| with_row_id(rules, row, ctx));
            let (keys, rows): (Vec<_>, Vec<_>) = numbered.collect::<Result<_>>()?;
            writer.insert_encoded(&keys, &rows, &self.entries, ctx)?
        } else {
            writer.insert_encoded(&self.keys, &self.rows, &self.entries, ctx)?
        };
        if !are_free {
            return Err(duplicate());
        }
        Ok(())
    }
}

/// Gives a row of a table without a primary key its id. Returns its key and the row.
fn with_row_id(rules: &RowRules, fields: &[u8], ctx: &mut ExecCtx<'_>) -> Result<(SlotKey, Bytes)> {
    let id = [new_row_id(&rules.table, ctx)?];
    let mut key = keys::start(rules.table.id, 0);
    codec::key::encode_value(&mut key, &id[0], false);
    let mut row = Vec::with_capacity(fields.len() + codec::row::length_max(&id));
    row.extend_from_slice(fields);
    codec::row::encode_into(&mut row, &id)?;
    check_length(&rules.table, row.len())?;
    let slot = keys::slot_of_key(&rules.table, &key);
    Ok(((Bytes::copy_from_slice(&key), slot), row.into()))
}

fn duplicate() -> Error {
    let message = "duplicate key value violates a unique constraint";
    Error::new(sqlstate::UNIQUE_VIOLATION, message)
}

fn outdated() -> Error {
    let message = "the table has changed since its rows were encoded";
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
}
