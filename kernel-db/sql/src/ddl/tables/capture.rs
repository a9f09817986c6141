//! The storage parameters `dbos.provenance` and `dbos.provenance_omit`.
//!
//! They are not among a table's `reloptions`, so that PostgreSQL can load a dump of the table.

use crate::catalog::{Capture, CaptureLevel, Table};
use crate::settings::identifier_list;
use kernel_base::error::{Error, Result};

const LEVEL: &str = "dbos.provenance";
const OMIT: &str = "dbos.provenance_omit";

/// `option` is `name` or `name=value`.
pub(super) fn is_capture_option(option: &str) -> bool {
    [LEVEL, OMIT].contains(&super::storage::option_name(option))
}

fn value<'o>(options: &'o [String], name: &str) -> Option<&'o str> {
    let own = |option: &'o String| option.strip_prefix(name)?.strip_prefix('=');
    options.iter().rev().find_map(own)
}

pub(super) fn set_capture(table: &mut Table, options: &[String]) -> Result<()> {
    let old = table.capture.as_deref();
    let level = value(options, LEVEL).map(level).transpose()?;
    let omitted = value(options, OMIT).map(|list| columns(table, list));
    table.capture = match (level.or(old.map(|old| old.level)), omitted.transpose()?) {
        (None, None) => None,
        (None, Some(_)) => return Err(Error::new("22023", format!("{OMIT} needs {LEVEL}"))),
        (Some(level), omitted) => {
            let omitted = omitted.or(old.map(|old| old.omitted.clone()));
            Some(Box::new(Capture::new(level, omitted.unwrap_or_default())))
        }
    };
    Ok(())
}

pub(super) fn reset_capture(table: &mut Table, options: &[String]) {
    for option in options {
        match (super::storage::option_name(option), &mut table.capture) {
            (LEVEL, capture) => *capture = None,
            (OMIT, Some(capture)) => capture.omitted.clear(),
            _ => {}
        }
    }
}

fn level(name: &str) -> Result<CaptureLevel> {
    let mut all = CaptureLevel::ALL.into_iter();
    let found = all.find(|level| level.name().eq_ignore_ascii_case(name));
    found.ok_or_else(|| {
        let names = CaptureLevel::ALL.map(CaptureLevel::name).join(", ");
        let message = format!("invalid value for option \"{LEVEL}\": {name}");
        Error::new("22023", message).hint(format!("the levels are {names}"))
    })
}

fn columns(table: &Table, list: &str) -> Result<Vec<u16>> {
    let invalid = || Error::new("22023", format!("{OMIT} must be a list of column names"));
    let number = |name: &String| match table.visible_column(name) {
        Some(position) if table.primary_key.contains(&position) => {
            let message = format!("events cannot omit \"{name}\", a column of the primary key");
            Err(Error::new("22023", message))
        }
        Some(position) => Ok(table.number_of(position)),
        None => {
            let table = &table.name;
            let message = format!("column \"{name}\" of relation \"{table}\" does not exist");
            Err(Error::new("42703", message))
        }
    };
    let names = identifier_list(list, ',').ok_or_else(invalid)?;
    names.iter().map(number).collect()
}
