//! The storage parameters `dbos.opt_outs`, `dbos.cluster_local`, `dbos.irreversible` and `dbos.transient`,
//! which only a superuser changes.
//!
//! Like the parameters of capture, they are not among a table's `reloptions`.

use super::storage::{option_name, option_value};
use crate::Change;
use kernel_base::error::{Error, Result};
use kernel_base::format::Format;
use kernel_sql_engine::catalog::{DEFAULT_DATABASE, Table};

const OPT_OUTS: &str = "dbos.opt_outs";
const CLUSTER_LOCAL: &str = "dbos.cluster_local";
const IRREVERSIBLE: &str = "dbos.irreversible";
const TRANSIENT: &str = "dbos.transient";

/// `option` is `name` or `name=value`.
pub(super) fn is_duty_option(option: &str) -> bool {
    [OPT_OUTS, CLUSTER_LOCAL, IRREVERSIBLE, TRANSIENT].contains(&option_name(option))
}

pub(super) fn set_duties(change: &Change<'_>, table: &mut Table, options: &[String]) -> Result<()> {
    let Some(first) = options.iter().find(|option| is_duty_option(option)) else {
        return Ok(());
    };
    let name = option_name(first);
    change.catalog.require_superuser(&format!("set {name}"))?;
    if let Some(check) = option_value(options, OPT_OUTS) {
        let overloads = change.catalog.functions_in(Some(&table.schema), check);
        if overloads.is_empty() {
            let message = format!("{OPT_OUTS} must name a function in the table's schema");
            return Err(Error::invalid_parameter(message));
        }
        table.opt_outs = Some(check.to_string());
    }
    match option_value(options, CLUSTER_LOCAL) {
        None => {}
        Some("false") => table.cluster_local = false,
        Some("true") if change.catalog.scope().database == DEFAULT_DATABASE => {
            if !table.referenced_by.is_empty() {
                return Err(referenced_and_local(table));
            }
            table.cluster_local = true;
        }
        Some(_) => {
            let message = format!("{CLUSTER_LOCAL} must be false, or true in the default database");
            return Err(Error::invalid_parameter(message));
        }
    }
    let flags = [
        (
            IRREVERSIBLE,
            Format::IrreversibleTables,
            &mut table.irreversible,
        ),
        (TRANSIENT, Format::TransientTables, &mut table.transient),
    ];
    for (name, format, flag) in flags {
        match option_value(options, name) {
            None => {}
            Some("false") => *flag = false,
            Some("true") if change.may_write(format) => *flag = true,
            Some("true") => {
                let message = format!("cannot set {name} during an upgrade");
                let error = Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
                return Err(error.hint("finish the upgrade"));
            }
            Some(_) => {
                let message = format!("{name} must be true or false");
                return Err(Error::invalid_parameter(message));
            }
        }
    }
    Ok(())
}

/// A backup would hold the children without their parents.
pub(super) fn referenced_and_local(table: &Table) -> Error {
    let name = &table.name;
    let message = format!("a foreign key cannot reference \"{name}\" while it is {CLUSTER_LOCAL}");
    Error::new(sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
        .hint("a backup leaves out the rows of such a table; drop the key or the option")
}

pub(super) fn reset_duties(
    change: &Change<'_>,
    table: &mut Table,
    options: &[String],
) -> Result<()> {
    for name in options.iter().map(|option| option_name(option)) {
        let is_implied = match name {
            OPT_OUTS => {
                table.opt_outs = None;
                table.purpose_check().is_some()
            }
            CLUSTER_LOCAL => {
                table.cluster_local = false;
                change.catalog.is_cluster_local(table)
            }
            IRREVERSIBLE => {
                table.irreversible = false;
                table.is_irreversible()
            }
            TRANSIENT => {
                table.transient = false;
                false
            }
            _ => continue,
        };
        change.catalog.require_superuser(&format!("reset {name}"))?;
        if is_implied {
            let message = format!("the name of table \"{}\" implies {name}", table.name);
            return Err(Error::new(
                sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
                message,
            ));
        }
    }
    Ok(())
}
