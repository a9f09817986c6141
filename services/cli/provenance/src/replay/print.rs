//! The reports of `dbos replay`.

use std::io::Write;

use cli_console::exit::{tell, written};
use cli_console::output::Rows;
use dbos_operation::{Failure, Result};
use dbos_text::escape;
use serde_json::Value;

fn print(lines: &[String]) -> Result<()> {
    let mut out = std::io::stdout().lock();
    written(lines.iter().try_for_each(|line| writeln!(out, "{line}")))
}

fn text(value: &Value) -> String {
    match value {
        Value::String(text) => escape::line(text),
        Value::Null => "NULL".to_string(),
        other => other.to_string(),
    }
}

/// Each row has one replayed call as JSON.
pub fn calls(rows: &Rows, json: bool) -> Result<()> {
    for cell in rows.rows.iter().flatten().flatten() {
        let call = dbos_text::json::parse(cell)
            .map_err(|error| Failure::new(format!("the replay's report is not JSON: {error}")))?;
        print(&if json {
            vec![call.to_string()]
        } else {
            call_lines(&call)
        })?;
    }
    Ok(())
}

fn call_lines(call: &Value) -> Vec<String> {
    let field = |name: &str| text(&call[name]);
    let (name, arguments) = (field("procedure_name"), field("arguments"));
    let (user, at) = (field("user_name"), field("at"));
    let mut lines = vec![format!("{name}{arguments} by {user} at {at}")];
    let steps = call["steps"].as_array().map_or(&[][..], Vec::as_slice);
    // The variables that were last shown, for each depth of calls.
    let mut shown: Vec<&Value> = Vec::new();
    for step in steps {
        let depth = step["depth"].as_u64().unwrap_or(1).max(1) as usize;
        shown.resize(depth, &Value::Null);
        let before = std::mem::replace(&mut shown[depth - 1], &step["variables"]);
        let indent = "  ".repeat(depth);
        lines.extend(
            step_lines(step, before)
                .iter()
                .map(|line| format!("{indent}{line}")),
        );
    }
    let hidden = (call["statements"].as_u64().unwrap_or(0)).saturating_sub(steps.len() as u64);
    if hidden > 0 {
        lines.push(format!("  ... and {hidden} more statements"));
    }
    let (replayed, recorded) = (field("replayed"), field("recorded"));
    lines.push(match call["is_same"] == true {
        true => format!("result: {replayed} (as recorded)"),
        false => format!("result: {replayed} (DIFFERS from the recorded {recorded})"),
    });
    lines
}

/// It shows only the variables that differ from `before`.
fn step_lines(step: &Value, before: &Value) -> Vec<String> {
    let line = step["line"].as_u64().map(|line| format!(":{line}"));
    let (function, statement) = (text(&step["function"]), text(&step["statement"]));
    let mut lines = vec![format!(
        "{function}{}  {statement}",
        line.unwrap_or_default()
    )];
    if let Some(count) = step["row_count"].as_u64() {
        let rows = step["rows"].as_array().into_iter().flatten();
        let rows: String = rows.map(|row| format!(" {}", text(row))).collect();
        lines.push(format!("    rows: {count}{rows}"));
    }
    let variables = step["variables"].as_object().into_iter().flatten();
    for (name, value) in variables.filter(|(name, value)| before[name.as_str()] != **value) {
        lines.push(format!("    {} = {}", escape::line(name), text(value)));
    }
    if !step["error"].is_null() {
        lines.push(format!("    {}", text(&step["error"])));
    }
    lines
}

/// The first column is the kind of the row.
pub fn period(mut rows: Rows, json: bool) -> Result<()> {
    let is = |row: &[Option<String>], kind: &str| row[0].as_deref() == Some(kind);
    let count = |kind| rows.rows.iter().filter(|row| is(row, kind)).count();
    let [same, changed, unreproduced, row] = ["same", "changed", "unreproduced", "row"].map(count);
    rows.rows.retain(|row| !is(row, "same"));
    if !rows.rows.is_empty() {
        rows.print(json)?;
    }
    tell(format!(
        "calls: {same} same, {changed} changed, {unreproduced} unreproduced; rows that differ: {row}"
    ));
    Ok(())
}
