//! DDL for tables, indexes and sequences.
//!
//! Each step of a statement puts the changed table into the catalogue, and the next step reads it
//! from there. A step that must look at rows locks the table first. A step that changes how rows
//! are stored copies them to a new storage id, so the old rows stay intact until the commit.

mod alter;
mod alter_column;
mod alter_trigger;
mod brin;
mod capture;
mod columns;
mod constraints;
mod create;
mod create_as;
mod drop;
mod duties;
mod foreign_keys;
mod gin;
mod index;
mod large_foreign_keys;
mod layout;
mod like;
mod materialized;
mod naming;
mod personal;
mod reindex;
mod rename;
mod retype;
mod sequence;
mod storage;
pub(super) mod texts;
mod trigger;
mod truncate;
mod view_trigger;

pub(crate) use capture::{note_schema_changes, time_captures};
pub(crate) use columns::{COLUMNS_MAX, check_storable};
pub(crate) use constraints::drop_index_of;
pub(crate) use create_as::select_into;
pub(crate) use drop::{drop_column, drop_sequence, remove_tables};
pub(crate) use foreign_keys::{drop_replaced_key_indexes, remove_foreign_key};
pub use layout::withdraw_move;
pub(crate) use materialized::{check_no_personal_source, create_materialized, refresh};
pub(crate) use personal::{check_personal_tables, note_former_columns};
pub(crate) use reindex::rebuild_indexes_calling;
pub(crate) use sequence::owned_sequences;
pub(crate) use storage::{build_index, rewrite, validate_rows};
pub(crate) use trigger::check_conditions;
pub(crate) use trigger::revise_triggers;

use std::sync::Arc;

use super::{Change, DdlStatement};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Catalog, Privileges, Relation, Table, no_schema};
use kernel_sql_syntax::ddl::tables::{Name, RelationKind, Statement};
use kernel_sql_types::errors::no_column_in;

impl DdlStatement for Statement {
    fn apply(&self, change: &mut Change<'_>) -> Result<String> {
        let tag = |verb: &str, kind: RelationKind| format!("{verb} {}", kind.name().to_uppercase());
        Ok(match self {
            Self::CreateTable(create) => create::create_table(change, create)?,
            Self::CreateIndex(create) => {
                index::create_index(change, create)?;
                tag("CREATE", RelationKind::Index)
            }
            Self::CreateSequence(create) => {
                sequence::create_sequence(change, create)?;
                tag("CREATE", RelationKind::Sequence)
            }
            Self::CreateTrigger(create) => {
                trigger::create_trigger(change, create)?;
                "CREATE TRIGGER".to_string()
            }
            Self::RenameTrigger { name, table, new } => {
                alter_trigger::rename(change, table, name, new)?;
                "ALTER TRIGGER".to_string()
            }
            Self::DropTrigger(drop) => {
                trigger::drop_trigger(change, drop)?;
                "DROP TRIGGER".to_string()
            }
            Self::Alter(alter) => {
                alter::alter_relation(change, alter)?;
                tag("ALTER", alter.kind)
            }
            Self::Drop(drop) => {
                drop::drop_relations(change, drop)?;
                tag("DROP", drop.kind)
            }
            Self::Truncate(truncate) => {
                truncate::truncate_tables(change, truncate)?;
                tag("TRUNCATE", RelationKind::Table)
            }
            Self::SetConstraints { names, deferred } => {
                foreign_keys::set_constraints(change, names.as_deref(), *deferred)?;
                "SET CONSTRAINTS".to_string()
            }
            Self::InDatabases(names, inner) => {
                for name in names {
                    change.catalog.check_database(name)?;
                }
                inner.apply(change)?
            }
        })
    }
}

/// The table that a statement defines or changes.
#[derive(Clone, Copy)]
pub(super) struct Target {
    pub oid: u32,
    /// The statement has created the table, so there are no rows to check or to index.
    pub is_new: bool,
}

impl Target {
    fn created(oid: u32) -> Self {
        Self { oid, is_new: true }
    }

    pub fn existing(oid: u32) -> Self {
        Self { oid, is_new: false }
    }
}

/// Ends a change of a table: gives each foreign key an index, and records the dependencies.
pub(crate) fn complete(change: &mut Change<'_>, target: Target) -> Result<()> {
    foreign_keys::maintain_key_indexes(change, target)?;
    let depends = texts::dependencies(&change.shared(), &*change.definition(target.oid)?);
    change.revise(target.oid, |table| table.meta.depends = depends)
}

fn find_relation<'a>(catalog: &'a Catalog, name: &Name) -> Option<Relation<'a>> {
    catalog.relation(name.schema.as_deref(), &name.name)
}

/// The error for a name that means no relation; `kind` is the kind that was expected.
fn no_relation(catalog: &Catalog, name: &Name, kind: &str) -> Error {
    match name.schema.as_deref() {
        Some(schema) if !catalog.has_schema(schema) => no_schema(schema),
        _ => {
            let code = if kind == "index" {
                sqlstate::UNDEFINED_OBJECT
            } else {
                sqlstate::UNDEFINED_TABLE
            };
            Error::new(code, format!("{kind} \"{name}\" does not exist"))
        }
    }
}

/// The user's table that `name` means.
fn named_table(catalog: &Catalog, name: &Name) -> Result<Arc<Table>> {
    match find_relation(catalog, name) {
        Some(Relation::Table(table)) if table.is_system => Err(system_table(table)),
        Some(Relation::Table(table)) => Ok(Arc::clone(table)),
        Some(_) => Err(wrong_kind(name, RelationKind::Table)),
        None => Err(no_relation(catalog, name, "relation")),
    }
}

/// As `named_table`; 42501 unless the current role owns the table.
fn owned_table(catalog: &Catalog, name: &Name) -> Result<Arc<Table>> {
    let table = named_table(catalog, name)?;
    catalog.require_owner(table.secured())?;
    Ok(table)
}

/// As `named_table`; 42501 unless the current role holds the privilege.
fn permitted_table(catalog: &Catalog, name: &Name, privilege: Privileges) -> Result<Arc<Table>> {
    let table = named_table(catalog, name)?;
    catalog.require(table.secured(), privilege)?;
    table.require_changeable()?;
    Ok(table)
}

/// 55006 if a write to the table has a deferred check pending.
fn check_no_pending(change: &Change<'_>, table: &Table, verb: &str) -> Result<()> {
    if !change.state.deferred.has_checks_of(table.meta.oid) {
        return Ok(());
    }
    let name = &table.name;
    let message = format!("cannot {verb} \"{name}\" because it has pending trigger events");
    Err(Error::new(sqlstate::OBJECT_IN_USE, message)
        .hint("run SET CONSTRAINTS ALL IMMEDIATE first"))
}

fn system_table(table: &Table) -> Error {
    let message = format!("permission denied: \"{}\" is a system catalog", table.name);
    Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message)
}

fn wrong_kind(name: &Name, wanted: RelationKind) -> Error {
    let article = if wanted == RelationKind::Index {
        "an"
    } else {
        "a"
    };
    Error::new(
        sqlstate::WRONG_OBJECT_TYPE,
        format!("\"{}\" is not {article} {}", name.name, wanted.name()),
    )
}

/// The position of a column that ALTER TABLE names.
fn column_of(table: &Table, name: &str) -> Result<usize> {
    let missing = || no_column_in(name, &table.name);
    table.visible_column(name).ok_or_else(missing)
}

fn is_temporary(schema: &str) -> bool {
    schema.starts_with(kernel_sql_engine::catalog::PG_TEMP)
}
