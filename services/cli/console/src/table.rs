//! Prints JSON rows as they are, or chosen fields of them as a table for people.

use chrono::{DateTime, Local};
use dbos_operation::Result;
use serde_json::Value;

use crate::output::{ColumnType, Rows};

/// Longer cells are cut; JSON has the whole value.
const CELL_CHARS_MAX: usize = 100;

pub fn print(rows: &[Value], columns: &[&str], as_json: bool) -> Result<()> {
    if as_json {
        rows.iter().for_each(|row| println!("{row}"));
        return Ok(());
    }
    let cut = |mut text: String| {
        if let Some((at, _)) = text.char_indices().nth(CELL_CHARS_MAX) {
            text.replace_range(at.., "…");
        }
        Some(text)
    };
    let cells = |row: &Value| {
        columns
            .iter()
            .map(|name| cut(cell(name, &row[name])))
            .collect()
    };
    let header: Vec<_> = columns
        .iter()
        .map(|name| (*name, ColumnType::Text))
        .collect();
    Rows::new(&header, rows.iter().map(cells).collect()).print(false)
}

/// The field's name says how to show its value.
pub fn cell(name: &str, value: &Value) -> String {
    let join = |parts: Vec<String>| parts.join(", ");
    match value {
        Value::Null => String::new(),
        Value::String(text)
            if name.ends_with("_at") || ["last_seen", "not_before"].contains(&name) =>
        {
            let local = DateTime::parse_from_rfc3339(text).map(|time| time.with_timezone(&Local));
            local.map_or_else(|_| text.clone(), |time| time.format("%F %T").to_string())
        }
        Value::String(text) => text.clone(),
        Value::Number(number) if name.ends_with("memory") => bytes(number.as_f64().unwrap_or(0.0)),
        Value::Number(number) if ["cpu_s", "oldest_age_s"].contains(&name) => {
            format!("{:.2}", number.as_f64().unwrap_or(0.0))
        }
        Value::Array(words) if name == "command" => {
            let words = words.iter().filter_map(Value::as_str);
            shlex::try_join(words).unwrap_or_else(|_| value.to_string())
        }
        Value::Array(items) => join(items.iter().map(|item| cell("", item)).collect()),
        Value::Object(entries) => join(entries.iter().map(|(k, v)| format!("{k}={v}")).collect()),
        other => other.to_string(),
    }
}

fn bytes(count: f64) -> String {
    indicatif::HumanBytes(count as u64).to_string()
}
