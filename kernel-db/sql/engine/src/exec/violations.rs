//! The errors of violated constraints, worded as PostgreSQL words them.

use super::truth::truth;
use super::{ExecCtx, Frame};
use crate::catalog::{Index, IndexColumn, Table};
use crate::plan::RowRules;
use crate::plan::{Link, Side};
use crate::{Value, text};
use kernel_base::error::{Error, Result, Subject};

fn subject(table: &Table, column: Option<&str>, constraint: Option<&str>) -> Subject {
    Subject {
        table: table.name.clone(),
        column: column.map(str::to_owned),
        constraint: constraint.map(str::to_owned),
    }
}

fn list(values: &[Value]) -> String {
    let shown = |value| text::to_text(value).map_or_else(|| "null".to_string(), |t| t.to_string());
    values.iter().map(shown).collect::<Vec<_>>().join(", ")
}

/// A unique key and one row's values in it.
pub struct UniqueKey<'a> {
    pub table: &'a Table,
    /// None for the primary key.
    pub index: Option<&'a Index>,
    pub values: Vec<Value>,
}

impl<'a> UniqueKey<'a> {
    pub fn primary(table: &'a Table, row: &[Value]) -> Self {
        Self {
            table,
            index: None,
            values: table.primary_key.iter().map(|c| row[*c].clone()).collect(),
        }
    }

    fn name(&self) -> &str {
        self.index.map_or(&self.table.primary_key_name, |i| &i.name)
    }

    fn error(&self, message: String, what: &str) -> Error {
        let column =
            |c: usize| kernel_sql_types::quote::quoted_identifier(&self.table.columns[c].name);
        let key = |key: &IndexColumn| key.expression.clone().unwrap_or_else(|| column(key.column));
        let names: Vec<String> = match self.index {
            Some(index) => index.columns.iter().map(key).collect(),
            None => self.table.primary_key.iter().map(|c| column(*c)).collect(),
        };
        let (names, values) = (names.join(", "), list(&self.values));
        let key = format!("({names})=({values})");
        let error = if self.is_exclusion() {
            Error::new(sqlstate::EXCLUSION_VIOLATION, message)
                .detail(format!("Key {key} {what} {key}."))
        } else {
            Error::new(sqlstate::UNIQUE_VIOLATION, message).detail(format!("Key {key} {what}."))
        };
        error.about(subject(self.table, None, Some(self.name())))
    }

    fn is_exclusion(&self) -> bool {
        self.index.is_some_and(|index| index.is_exclusion)
    }

    /// 23505 or 23P01 for a write.
    pub fn already_exists(&self) -> Error {
        let name = self.name();
        if self.is_exclusion() {
            let message = format!("conflicting key value violates exclusion constraint \"{name}\"");
            return self.error(message, "conflicts with existing key");
        }
        let message = format!("duplicate key value violates unique constraint \"{name}\"");
        self.error(message, "already exists")
    }

    /// The same for a new index.
    pub fn is_duplicated(&self) -> Error {
        if self.is_exclusion() {
            let message = format!("could not create exclusion constraint \"{}\"", self.name());
            return self.error(message, "conflicts with key");
        }
        let message = format!("could not create unique index \"{}\"", self.name());
        self.error(message, "is duplicated")
    }
}

fn failing_row(table: &Table, row: &[Value]) -> String {
    let visible = &row[..table.visible_columns().len()];
    format!("Failing row contains ({}).", list(visible))
}

/// 23502 for a written row.
pub(super) fn null_written(table: &Table, column: &str, row: &[Value]) -> Error {
    let message = format!(
        "null value in column \"{column}\" of relation \"{}\" violates not-null constraint",
        table.name
    );
    Error::new(sqlstate::NOT_NULL_VIOLATION, message)
        .detail(failing_row(table, row))
        .about(subject(table, Some(column), None))
}

/// 23502 for an existing row.
pub(super) fn null_found(table: &Table, column: &str) -> Error {
    let name = &table.name;
    let message = format!("column \"{column}\" of relation \"{name}\" contains null values");
    Error::new(sqlstate::NOT_NULL_VIOLATION, message).about(subject(table, Some(column), None))
}

/// 23514 for a written row.
pub(super) fn check_failed(table: &Table, check: &str, row: &[Value]) -> Error {
    let name = &table.name;
    let message = format!("new row for relation \"{name}\" violates check constraint \"{check}\"");
    Error::new(sqlstate::CHECK_VIOLATION, message)
        .detail(failing_row(table, row))
        .about(subject(table, None, Some(check)))
}

/// 23514 for an existing row.
pub(super) fn check_violated(table: &Table, check: &str) -> Error {
    let name = &table.name;
    let message =
        format!("check constraint \"{check}\" of relation \"{name}\" is violated by some row");
    Error::new(sqlstate::CHECK_VIOLATION, message).about(subject(table, None, Some(check)))
}

fn key_text(side: &Side, key: &[Value]) -> String {
    let name = |column: &usize| side.table.columns[*column].name.as_str();
    let names: Vec<&str> = side.columns.iter().map(name).collect();
    format!("Key ({})=({})", names.join(", "), list(key))
}

/// 23503 for a child row without a parent.
pub fn parent_missing(link: &Link, key: &[Value]) -> Error {
    let (child, name) = (&link.child.table, &link.key.name);
    let message = format!(
        "insert or update on table \"{}\" violates foreign key constraint \"{name}\"",
        child.name
    );
    let detail = match key.iter().any(Value::is_null) {
        true => "MATCH FULL does not allow mixing of null and nonnull key values.".to_string(),
        false => format!(
            "{} is not present in table \"{}\".",
            key_text(&link.child, key),
            link.parent.table.name
        ),
    };
    Error::new(sqlstate::FOREIGN_KEY_VIOLATION, message)
        .detail(detail)
        .about(subject(child, None, Some(name)))
}

/// 23503 for a removed key that a child row refers to.
pub(super) fn still_referenced(link: &Link, key: &[Value]) -> Error {
    let (child, name) = (&link.child.table, &link.key.name);
    let message = format!(
        "update or delete on table \"{}\" violates foreign key constraint \"{name}\" on table \"{}\"",
        link.parent.table.name, child.name
    );
    let key = key_text(&link.parent, key);
    Error::new(sqlstate::FOREIGN_KEY_VIOLATION, message)
        .detail(format!(
            "{key} is still referenced from table \"{}\".",
            child.name
        ))
        .about(subject(child, None, Some(name)))
}

/// PostgreSQL reports the violation of a domain before that of a policy or of NOT NULL.
#[cold]
pub(super) fn check_domains(rules: &RowRules, row: &[Value], ctx: &mut ExecCtx<'_>) -> Result<()> {
    let mut unnamed = rules.checks.iter().filter(|(name, _)| name.is_empty());
    unnamed.try_for_each(|(_, check)| truth(check, &Frame::new(&[]).with_row(row), ctx).map(drop))
}
