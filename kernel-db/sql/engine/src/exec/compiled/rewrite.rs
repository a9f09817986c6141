//! Column updates in place: the assignments of UPDATE and of ON CONFLICT DO UPDATE.
//!
//! Only the columns that something reads are decoded. The new row is the stored one with the assigned
//! fields replaced. The primary key does not change.

use bytes::Bytes;

use super::scalar::{self, Scalar};
use super::{Compiler, take};
use crate::catalog::Index;
use crate::exec::arena::Pooled;
use crate::exec::writer::{
    Patch, RowWriter, check_modifiers, check_row, check_type, generate, row_value, stored_row,
};
use crate::exec::{ExecCtx, Frame};
use crate::plan::{Assignment, Expr, RowRules};
use crate::{DataType, Value, codec};

use kernel_base::error::{Error, Result};
use kernel_base::transaction::Slot;

/// The columns of a table that a statement has to decode.
pub(super) struct Wanted<'r> {
    rules: &'r RowRules,
    types: Vec<Option<DataType>>,
}

impl<'r> Wanted<'r> {
    /// The primary key, or all columns if the rules need whole rows.
    pub fn new(rules: &'r RowRules) -> Self {
        let types = vec![None; rules.types.len()];
        let mut wanted = Self { rules, types };
        rules
            .table
            .primary_key
            .iter()
            .for_each(|column| wanted.column(*column));
        if RowWriter::new(rules).needs().whole_rows {
            wanted.all();
        }
        wanted
    }

    fn all(&mut self) {
        self.types = self.rules.types.iter().copied().map(Some).collect();
    }

    /// A place behind the table's columns belongs to `excluded`.
    fn column(&mut self, column: usize) {
        if let Some(data_type) = self.types.get_mut(column) {
            *data_type = Some(self.rules.types[column]);
        }
    }

    pub fn read_by<'e>(&mut self, list: impl IntoIterator<Item = &'e Expr>) {
        for expr in list {
            expr.columns(&mut |column| self.column(column));
        }
    }

    pub fn index(&mut self, index: &Index) {
        for column in self.rules.index_inputs(index) {
            self.column(column);
        }
    }

    pub fn finish(self) -> Vec<Option<DataType>> {
        self.types
    }
}

pub(super) struct Rewrite {
    /// The assigned columns, in the order of `values`.
    columns: Vec<usize>,
    values: Vec<Scalar>,
    /// The assigned and the generated columns, ascending.
    changed: Vec<usize>,
    checks: Vec<Scalar>,
    /// For each of `Table::all_indexes`, whether its entry may change.
    indexes: Vec<bool>,
    /// An index, a foreign key or a provenance event needs the old row.
    keeps_old: bool,
}

impl Compiler {
    /// Adds the columns that the assignments need to `wanted`.
    pub(super) fn rewrite(
        &mut self,
        assignments: &[Assignment],
        wanted: &mut Wanted<'_>,
    ) -> Option<Rewrite> {
        let (rules, table) = (wanted.rules, &wanted.rules.table);
        let columns: Vec<usize> = assignments.iter().map(|own| own.column).collect();
        let mut changed = columns.clone();
        changed.extend(rules.generated.iter().map(|own| own.column));
        changed.sort_unstable();
        changed.dedup();
        if assignments.iter().any(|own| !own.fields.is_empty())
            || table.primary_key.iter().any(|key| changed.contains(key))
        {
            return None;
        }
        let values = assignments.iter().map(|own| &own.value);
        let may_fail = |(name, check): &&(String, Expr)| !still_holds(rules, name, check, &changed);
        let checks = Vec::from_iter(rules.checks.iter().filter(may_fail).map(|(_, check)| check));
        wanted.read_by(values.clone().chain(checks.iter().copied()));
        wanted.read_by(rules.generated.iter().map(|own| &own.value));
        if !table.stored_fields.is_empty() {
            wanted.all();
        }
        let mut indexes = Vec::new();
        for index in table.all_indexes() {
            let inputs = rules.index_inputs(index);
            let may_change = inputs.iter().any(|column| changed.contains(column));
            if may_change {
                wanted.index(index);
            }
            indexes.push(may_change);
        }
        Some(Rewrite {
            columns,
            values: self.scalars(values),
            changed,
            checks: self.scalars(checks),
            keeps_old: RowWriter::new(rules).needs().whole_rows || indexes.contains(&true),
            indexes,
        })
    }
}

/// True if every stored row passes a CHECK, and passes it whatever the `changed` columns become.
fn still_holds(rules: &RowRules, name: &str, check: &Expr, changed: &[usize]) -> bool {
    let mut declared = rules.table.checks.iter();
    let mut holds = declared.any(|def| def.name == name && !def.not_valid);
    check.walk(&mut |expr| {
        holds &= match expr {
            Expr::Column(column) => !changed.contains(column),
            Expr::Const(_) | Expr::Compare { .. } | Expr::And(_) | Expr::Or(_) => true,
            _ => false,
        };
    });
    holds
}

pub(super) struct StoredRow<'a> {
    pub key: &'a [u8],
    pub slot: Option<Slot>,
    pub stored: &'a Bytes,
}

impl<'a> StoredRow<'a> {
    #[inline]
    pub fn of_overlay(key: &'a [u8], stored: &'a Bytes) -> Self {
        let slot = None;
        Self { key, slot, stored }
    }
}

impl Rewrite {
    /// Updates a row. `row` begins with its wanted columns, which become the new row's.
    pub fn apply(
        &self,
        rules: &RowRules,
        StoredRow { key, slot, stored }: StoredRow<'_>,
        row: &mut [Value],
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<()> {
        let table = &rules.table;
        let old = self
            .keeps_old
            .then(|| Pooled::copy_of(&row[..rules.types.len()]));
        if let ([column], [value]) = (&self.columns[..], &self.values[..]) {
            row[*column] = value.value(&frame.with_row(row), ctx)?;
        } else {
            let mut made = Pooled::new();
            scalar::extend(&mut made, &self.values, &frame.with_row(row), ctx)?;
            for (column, value) in self.columns.iter().zip(made.iter_mut()) {
                row[*column] = take(value);
            }
        }
        let row = &mut row[..rules.types.len()];
        generate(rules, row, ctx)?;
        check_modifiers(rules, row, |at| self.changed.contains(&at))?;
        if !self.is_valid(rules, row, frame, ctx)? {
            return Err(self.violation(rules, stored, row, ctx));
        }
        let value = if table.stored_fields.is_empty() {
            self.patched(rules, stored, row)?
        } else {
            row_value(table, row)?
        };
        let patch = Patch {
            key,
            slot,
            old: old.as_ref().map(|old| &old[..]),
            new: row,
            indexes: &self.indexes,
            old_size: stored.len(),
            value,
        };
        RowWriter::new(rules).patch(patch, ctx)
    }

    /// NOT NULL and CHECK.
    #[inline]
    fn is_valid(
        &self,
        rules: &RowRules,
        row: &[Value],
        frame: &Frame<'_>,
        ctx: &mut ExecCtx<'_>,
    ) -> Result<bool> {
        let is_missing = |at: &usize| row[*at].is_null() && rules.table.columns[*at].not_null;
        if self.changed.iter().any(is_missing) {
            return Ok(false);
        }
        for check in &self.checks {
            if check.truth(&frame.with_row(row), ctx)? == Some(false) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The error of a row that is not valid. It shows the whole row.
    #[cold]
    fn violation(
        &self,
        rules: &RowRules,
        stored: &Bytes,
        row: &[Value],
        ctx: &mut ExecCtx<'_>,
    ) -> Error {
        let checked = codec::row::decode(stored, &rules.types).and_then(|mut whole| {
            self.changed
                .iter()
                .for_each(|column| whole[*column] = row[*column].clone());
            check_row(rules, &whole, ctx)
        });
        let unstable = || {
            Error::new(
                sqlstate::CHECK_VIOLATION,
                "a check constraint gave two results for one row",
            )
        };
        checked.err().unwrap_or_else(unstable)
    }

    /// `stored` with the changed fields of `row`.
    fn patched(&self, rules: &RowRules, stored: &[u8], row: &[Value]) -> Result<Bytes> {
        let table = &rules.table;
        let mut length_max = stored.len() + row.len();
        for column in &self.changed {
            check_type(&table.columns[*column], &row[*column])?;
            length_max += codec::row::length_max(&row[*column..=*column]);
        }
        stored_row(table, length_max, |out| {
            codec::row::patch(out, stored, &self.changed, row)
        })
    }
}
