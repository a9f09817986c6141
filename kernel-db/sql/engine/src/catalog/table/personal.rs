//! Which columns of a table hold personal data, and whose it is.

use std::ops::ControlFlow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sqlparser::ast::Expr;

use super::{ColumnDef, Table};
use kernel_sql_syntax::parser::parse_expression;
use kernel_sql_syntax::{ident, walk};
use kernel_sql_types::quote::quoted_identifier;

/// Both fields hold column numbers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Personal {
    /// The column that identifies a row's person.
    pub subject: u16,
    /// It may list dropped columns.
    pub columns: Vec<u16>,
}

impl Personal {
    /// The name of the CHECK constraint as which `pg_catalog` shows the marks.
    pub const CHECK: &str = "dbos_personal";
}

impl Table {
    /// None for a table without personal data.
    pub fn subject_column(&self) -> Option<&ColumnDef> {
        let position = self.position_of(self.personal.as_ref()?.subject)?;
        self.columns.get(position)
    }

    pub fn is_personal(&self, position: usize) -> bool {
        let is_listed = |own: &Personal| own.columns.contains(&self.number_of(position));
        self.personal.as_ref().is_some_and(is_listed) && position < self.visible_columns().len()
    }

    pub fn personal_columns(&self) -> impl Iterator<Item = (usize, &ColumnDef)> {
        let columns = self.columns.iter().enumerate();
        columns.filter(|(position, _)| self.is_personal(*position))
    }

    /// The marks as a condition that is always true, with the subject first. PostgreSQL accepts
    /// it, so a dump keeps the marks.
    pub fn marks_as_check(&self) -> Option<String> {
        let mut names = vec![quoted_identifier(&self.subject_column()?.name)];
        let personal = self.personal_columns();
        names.extend(personal.map(|(_, column)| quoted_identifier(&column.name)));
        (names.len() > 1).then(|| format!("num_nulls({}) >= 0", names.join(", ")))
    }

    /// The positions of the columns that a stored expression reads, in the order of their first use.
    pub fn columns_in(&self, text: &str) -> Vec<usize> {
        let mut positions = Vec::new();
        if let Ok(parsed) = parse_expression(text) {
            let _ = walk::expressions(&parsed, |expr| {
                let name = match expr {
                    Expr::Identifier(name) => Some(name),
                    Expr::CompoundIdentifier(parts) => parts.last(),
                    _ => None,
                };
                let position = name.and_then(|name| self.column(&ident(name)));
                positions.extend(position.filter(|at| !positions.contains(at)));
                ControlFlow::<()>::Continue(())
            });
        }
        positions
    }

    /// True if the column is generated from a personal one.
    pub fn derives_from_personal(&self, position: usize) -> bool {
        let Some(text) = &self.columns[position].generated else {
            return false;
        };
        let mut sources = self.columns_in(text).into_iter();
        sources.any(|at| self.is_personal(at))
    }

    /// True for the columns that identify a row or its person. They are never withheld.
    pub fn is_key_or_subject(&self, position: usize) -> bool {
        let subject = self.personal.as_ref().map(|marks| marks.subject);
        self.primary_key.contains(&position) || subject == Some(self.number_of(position))
    }

    /// Marks the columns that are generated from personal ones. It runs whenever a definition enters
    /// a catalogue, so it also covers those of snapshots and backups.
    pub(in crate::catalog) fn inherit_marks(table: &mut Arc<Self>) {
        if table.personal.is_none() {
            return;
        }
        for at in 0..table.visible_columns().len() {
            if table.derives_from_personal(at)
                && !table.is_personal(at)
                && !table.is_key_or_subject(at)
            {
                let number = table.number_of(at);
                if let Some(marks) = &mut Arc::make_mut(table).personal {
                    marks.columns.push(number);
                }
            }
        }
    }
}
