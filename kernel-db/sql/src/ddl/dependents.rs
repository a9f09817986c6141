//! What keeps a function or a sequence from being dropped: the defaults and checks of tables that name it.
//!
//! A function that another function calls is not kept: its body is text, as in PostgreSQL.

use super::Change;
use crate::bind;
use crate::catalog::Table;
use kernel_base::error::{Error, Result};

/// A part of a table.
enum Part {
    /// Of the column at this place.
    Default(usize),
    /// By name.
    Check(String),
}

impl Change<'_> {
    /// Makes an object free to be dropped. 2BP01 if a table uses it; under CASCADE the defaults and checks that do so go.
    pub(super) fn release(&mut self, id: u32, what: &str, cascade: bool) -> Result<()> {
        let found = self.dependents(id);
        let shown: Vec<String> = found
            .iter()
            .map(|(table, part)| show(table, part))
            .collect();
        if !found.is_empty() && !cascade {
            let lines: Vec<String> = shown
                .iter()
                .map(|dependent| format!("{dependent} depends on {what}"))
                .collect();
            let message = format!("cannot drop {what} because other objects depend on it");
            return Err(Error::new("2BP01", message)
                .detail(lines.join("\n"))
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        for ((table, part), shown) in found.iter().zip(shown) {
            self.edit_table(table.id, |t| match part {
                Part::Default(place) => t.columns[*place].default = None,
                Part::Check(name) => t.checks.retain(|c| c.name != *name),
            });
            self.tell("00000", format!("drop cascades to {shown}"));
        }
        Ok(())
    }

    fn dependents(&self, id: u32) -> Vec<(Table, Part)> {
        let catalog = self.shared();
        let mut found = Vec::new();
        for table in catalog.tables() {
            // What cannot be bound any more uses nothing.
            let uses = |text: &str, to| {
                bind::uses(&catalog, table, text, to).is_ok_and(|uses| uses.contains(&id))
            };
            for (place, column) in table.columns.iter().enumerate() {
                let default = column.default.as_deref();
                if default.is_some_and(|text| uses(text, Some(column.data_type))) {
                    found.push((Table::clone(table), Part::Default(place)));
                }
            }
            for check in table.checks.iter().filter(|c| uses(&c.expr, None)) {
                found.push((Table::clone(table), Part::Check(check.name.clone())));
            }
        }
        found
    }
}

fn show(table: &Table, part: &Part) -> String {
    match part {
        Part::Default(place) => format!(
            "default value for column {} of table {}",
            table.columns[*place].name, table.name
        ),
        Part::Check(name) => format!("constraint {name} on table {}", table.name),
    }
}
