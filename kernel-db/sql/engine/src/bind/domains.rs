//! Binds the checks of domains.
//!
//! A table checks its columns with its own CHECK constraints, so that no way to write can miss
//! them. A constraint that is NOT VALID applies only where a statement assigns the column.

use std::sync::Arc;

use kernel_base::error::Result;

use super::rules::alone;
use super::{Binder, Typed};
use crate::DataType;
use crate::catalog::{Catalog, ColumnDef, Table};
use crate::plan::{DomainCheck, Expr};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Checks {
    All,
    Validated,
    NotValid,
}

/// All constraints of the domains in a declared type.
pub fn domain_check(catalog: &Arc<Catalog>, declared: DataType) -> Result<DomainCheck> {
    alone(catalog, |binder| binder.checks_of(declared, Checks::All))
}

/// The entries of `RowRules::checks` for the domains in a table. Their names are empty.
pub fn domain_rules(catalog: &Arc<Catalog>, table: &Table) -> Result<Vec<(String, Expr)>> {
    let mut rules = Vec::new();
    for (position, column) in table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, own)| own.declared_type().user_id().is_some())
    {
        let check = alone(catalog, |binder| {
            binder.checks_of(column.declared_type(), Checks::Validated)
        })?;
        if !check.is_empty() {
            let value = check.around(Expr::Column(position), column.declared_type());
            rules.push((String::new(), Expr::Switch(Box::new((value, Expr::TRUE)))));
        }
    }
    Ok(rules)
}

fn over_parameter(expr: &mut Expr) {
    match expr {
        Expr::Column(_) => *expr = Expr::Param(0),
        _ => expr.children_mut(&mut over_parameter),
    }
}

impl Binder<'_> {
    fn checks_of(&mut self, declared: DataType, which: Checks) -> Result<DomainCheck> {
        let (catalog, mut all) = (self.catalog, Vec::new());
        let Some(object) = catalog.type_object(declared) else {
            return Ok(DomainCheck::All(all));
        };
        for (index, (_, field)) in object.fields().into_iter().enumerate() {
            match self.nested(|binder| binder.checks_of(field.declared_type(), which))? {
                inner if inner.is_empty() => {}
                inner if object.as_domain().is_some() => all.push(inner),
                inner => all.push(DomainCheck::Field(index, Box::new(inner))),
            }
        }
        if let Some(def) = object.as_domain() {
            if def.value.not_null && which != Checks::NotValid {
                all.insert(
                    0,
                    DomainCheck::NotNull {
                        domain: def.name.clone(),
                    },
                );
            }
            for check in def
                .checks
                .iter()
                .filter(|own| which == Checks::All || own.not_valid == (which == Checks::NotValid))
            {
                let mut condition = self.check(&def.as_table(), &check.expr)?;
                over_parameter(&mut condition);
                all.push(DomainCheck::Condition {
                    domain: def.name.clone(),
                    name: check.name.clone(),
                    condition,
                });
            }
        }
        let check = DomainCheck::All(all);
        Ok(if declared.element().is_some() && !check.is_empty() {
            DomainCheck::Elements(Box::new(check))
        } else {
            check
        })
    }

    /// Checks a value of the base type of `declared`.
    pub(super) fn in_domain(&mut self, value: Expr, declared: DataType) -> Result<Expr> {
        let check = self.checks_of(declared, Checks::All)?;
        let is_needed = !check.is_empty() || matches!(declared.scalar(), DataType::Domain(_));
        Ok(if is_needed {
            check.around(value, declared)
        } else {
            value
        })
    }

    /// Adds the checks of an assigned value that the table's rules lack.
    pub(super) fn in_column(&mut self, value: Expr, column: &ColumnDef) -> Result<Expr> {
        let check = self.checks_of(column.declared_type(), Checks::NotValid)?;
        Ok(if check.is_empty() {
            value
        } else {
            check.around(value, column.declared_type())
        })
    }

    /// The type that PostgreSQL gives a value. It may be a domain, or the row type of a table.
    pub(super) fn declared_type(&self, value: &Typed) -> DataType {
        let of_column = |depth: usize, place: usize| {
            let tables = &self.scopes.iter().rev().nth(depth)?.tables;
            tables.iter().find_map(|table| {
                table
                    .declarations
                    .get(place.checked_sub(table.offset)?)?
                    .domain
            })
        };
        let declared = match &value.expr {
            Expr::Domain(own) => Some(own.declared),
            Expr::Routine(call) => call.def.returns.declared,
            Expr::Column(place) => of_column(0, *place),
            Expr::Outer { depth, column } => of_column(*depth, *column),
            other => super::record_fields::table_of(other).map(DataType::Composite),
        };
        let fits = |own: &DataType| {
            value.data_type == DataType::Record || self.catalog.base_type(*own) == value.data_type
        };
        declared.filter(fits).unwrap_or(value.data_type)
    }
}
