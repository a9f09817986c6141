//! The storage parameters `dbos.provenance` and `dbos.provenance_omit`.
//!
//! They are not among a table's `reloptions`, so that PostgreSQL can load a dump of the table.

use super::storage::{column_positions, option_value};
use kernel_base::error::{Error, Result};
use kernel_sql_engine::catalog::{Capture, CaptureLevel, Table};

const LEVEL: &str = "dbos.provenance";
const OMIT: &str = "dbos.provenance_omit";

/// `option` is `name` or `name=value`.
pub(super) fn is_capture_option(option: &str) -> bool {
    [LEVEL, OMIT].contains(&super::storage::option_name(option))
}

pub(super) fn set_capture(table: &mut Table, options: &[String]) -> Result<()> {
    let old = table.capture.as_deref();
    let level = option_value(options, LEVEL).map(level).transpose()?;
    let omitted = option_value(options, OMIT).map(|list| columns(table, list));
    table.capture = match (level.or(old.map(|old| old.level)), omitted.transpose()?) {
        (None, None) => None,
        (None, Some(_)) => {
            return Err(Error::invalid_parameter(format!("{OMIT} needs {LEVEL}")));
        }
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
        Error::invalid_parameter(message).hint(format!("the levels are {names}"))
    })
}

fn columns(table: &Table, list: &str) -> Result<Vec<u16>> {
    let positions = column_positions(table, OMIT, list)?;
    if let Some(key) = positions.iter().find(|at| table.primary_key.contains(at)) {
        let name = &table.columns[*key].name;
        let message = format!("events cannot omit \"{name}\", a column of the primary key");
        return Err(Error::invalid_parameter(message));
    }
    Ok(positions.iter().map(|at| table.number_of(*at)).collect())
}
