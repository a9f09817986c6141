//! PostgreSQL's system columns. Rows do not store them, so they are bound as expressions.
//!
//! Rows have no transaction ids. `xmax` exists only as the test by which the RETURNING list of an
//! INSERT tells a new row from an updated one.

use super::scope::ScopeTable;
use super::{Binder, Typed};
use crate::catalog::{ColumnDef, Table, oid};
use crate::functions::row_id;
use crate::plan::Expr;
use crate::{DataType, Value, codec};
use kernel_base::error::{Error, Result};

impl Binder<'_> {
    /// The system column of the nearest table, or of the nearest one with this alias.
    pub(super) fn system_column(
        &mut self,
        alias: Option<&str>,
        name: &str,
    ) -> Result<Option<Typed>> {
        if !matches!(
            name,
            "ctid" | "tableoid" | "xmin" | "xmax" | "cmin" | "cmax"
        ) {
            return Ok(None);
        }
        let catalog = self.catalog;
        let stored = |own: &ScopeTable| catalog.table_by_oid(own.table?);
        let has = |own: &ScopeTable, name: &str| own.columns.iter().any(|column| column.0 == name);
        // A table of the catalogue is not stored, but has `tableoid` among its columns.
        let is_meant = |own: &&ScopeTable| match alias {
            Some(alias) => own.alias == alias,
            None => stored(own).is_some() || has(own, name) || has(own, "tableoid"),
        };
        for (depth, scope) in self.scopes.iter_mut().rev().enumerate() {
            let meant = Vec::from_iter(scope.tables.iter().filter(is_meant));
            let own = match meant[..] {
                [] => continue,
                _ if meant.iter().all(|own| has(own, name)) => break,
                [only] => only,
                _ => {
                    let message = format!("column reference \"{name}\" is ambiguous");
                    return Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message));
                }
            };
            scope.references += 1;
            if stored(own).is_some() {
                scope.closed.require_whole(own.offset)?;
            }
            let column = |at: usize| Self::place(depth, own.offset + at, own.columns[at].1);
            return match (
                stored(own).filter(|table| table.columns.len() <= own.columns.len()),
                name,
            ) {
                (Some(table), "ctid") => Ok(Some(ctid(table, &column))),
                (Some(table), "tableoid") => Ok(table
                    .first_key_column()
                    .map(|key| table_oid(table, column(key).expr))),
                (None, _) if !has(own, "tableoid") => Ok(None),
                _ => Err(refused(name)),
            };
        }
        Ok(None)
    }

    /// Adds `xmax` behind the row that an INSERT returns. The executor sets it to 0 or 1.
    pub(super) fn add_xmax(&self, table: &Table, scope: &mut ScopeTable) {
        if !table.is_view && table.column("xmax").is_none() && !self.names.contains_key("xmax") {
            scope.columns.push(("xmax".to_string(), DataType::Int4));
        }
    }
}

fn ctid(table: &Table, column: &dyn Fn(usize) -> Typed) -> Typed {
    let count = Expr::Const(Value::Int8(table.primary_key.len() as i64));
    let key = table.primary_key.iter().map(|place| column(*place));
    // The default of an added column counts as NULL, so that ADD COLUMN changes no `ctid`.
    let value = |(place, def): (usize, &ColumnDef)| {
        let mut value = column(place);
        let decode = |row: &Vec<u8>| codec::row::decode(&row.clone().into(), &[def.data_type]).ok();
        if let Some(default) = def.missing.as_ref().and_then(|row| decode(row)?.pop()) {
            value.expr = Expr::NullIf(Box::new(value.expr), Box::new(Expr::Const(default)));
        }
        value
    };
    let values = table.visible_columns().iter().enumerate().map(value);
    let is_row_id = Expr::Const(Value::Bool(table.hidden_row_id));
    let head = [
        Typed::new(count, DataType::Int8),
        Typed::new(is_row_id, DataType::Bool),
    ];
    let all = head.into_iter().chain(key.chain(values));
    let (args, types) = all.map(|own| (own.expr, own.data_type)).unzip();
    Typed::new(Expr::call(row_id::ctid(types), args), DataType::Tid)
}

/// The key is NULL on the missing side of an outer join.
fn table_oid(table: &Table, key: Expr) -> Typed {
    let exists = Expr::IsNull {
        expr: Box::new(key),
        negated: true,
    };
    let whens = vec![(exists, Expr::Const(Value::Oid(oid::table(table))))];
    Typed::new(
        Expr::Case {
            whens,
            otherwise: None,
        },
        DataType::Oid,
    )
}

fn refused(name: &str) -> Error {
    Error::unsupported(format!("this use of the system column {name}"))
        .hint("stored tables have ctid and tableoid, and INSERT has RETURNING (xmax = 0)")
}

/// 0A000 if an expression that the catalogue stores uses `ctid`.
pub(super) fn refuse_in(expr: &Expr, place: &str) -> Result<()> {
    let mut found = false;
    expr.walk(&mut |own| {
        found |= matches!(own, Expr::Function { function, .. } if function.name == row_id::CTID)
    });
    if found {
        return Err(Error::unsupported(format!("ctid in a {place}")));
    }
    Ok(())
}

/// Whether an INSERT's RETURNING list reads `xmax`; 0A000 unless it only compares it with zero.
pub(super) fn check_returning(table: &Table, list: &[Expr], has_subqueries: bool) -> Result<bool> {
    let xmax = table.columns.len();
    // Beside subqueries, the list is evaluated before the row has its id.
    if has_subqueries && table.hidden_row_id && list.iter().any(|own| own.reads(xmax - 1)) {
        return Err(Error::unsupported(
            "a system column beside a subquery in an INSERT into a table without a key",
        ));
    }
    if list.iter().any(|own| reveals(own, xmax)) {
        return Err(refused("xmax"));
    }
    Ok(list.iter().any(|own| own.reads(xmax)))
}

/// Whether the result depends on more than whether the column `xmax` is zero.
fn reveals(expr: &Expr, xmax: usize) -> bool {
    fn uncast(expr: &Expr) -> &Expr {
        match expr {
            Expr::Cast { expr, .. } => uncast(expr),
            other => other,
        }
    }
    let is_test = |column: &Expr, zero: &Expr| match (uncast(column), uncast(zero)) {
        (Expr::Column(_), Expr::Const(zero)) => {
            zero.as_int() == Some(0) || zero.as_str() == Some("0")
        }
        _ => false,
    };
    match expr {
        Expr::Compare { left, right, .. } if is_test(left, right) || is_test(right, left) => false,
        Expr::Column(_) | Expr::Subquery { .. } => expr.reads(xmax),
        _ => {
            let mut found = false;
            expr.children(&mut |own| found |= reveals(own, xmax));
            found
        }
    }
}
