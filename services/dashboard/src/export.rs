//! A console result as a CSV file that is safe to open in a spreadsheet, as `dbos sql --csv`
//! writes it.

use dbos_text::csv_field;
use serde_json::Value;

use crate::error::{Error, Result};
use crate::table::{Column, Limits, Table};

pub const LIMITS: Limits = Limits {
    rows: 100_000,
    bytes: 64 << 20,
};
/// Excel reads a file as UTF-8 only if it starts with this.
const BYTE_ORDER_MARK: &str = "\u{feff}";

pub fn csv(table: &Table) -> Result<String> {
    if table.more {
        let (rows, mib) = (LIMITS.rows, LIMITS.bytes >> 20);
        let error = Error::refused(format!("a download may have {rows} rows and {mib} MiB"));
        return Err(error.hint("add a LIMIT, or use \\copy in psql"));
    }
    let line = |fields: Vec<String>| fields.join(",") + "\n";
    let name = |column: &Column| csv_field(Some(&column.name), false);
    let mut file = BYTE_ORDER_MARK.to_owned();
    file.push_str(&line(table.columns.iter().map(name).collect()));
    for row in &table.rows {
        file.push_str(&line(row.iter().map(field).collect()));
    }
    Ok(file)
}

fn field(cell: &Value) -> String {
    match cell {
        Value::Null => csv_field(None, false),
        Value::String(text) => csv_field(Some(text), false),
        other => csv_field(Some(&other.to_string()), false),
    }
}
