//! Prints workflows and steps for people, or as JSON.

use cli_console::output::report;
use cli_console::table;
use dbos_operation::Result;
use dbos_text::escape;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use workflows::Outcome;

const LIST_COLUMNS: [&str; 7] = [
    "id",
    "name",
    "status",
    "queue",
    "executor",
    "created_at",
    "completed_at",
];
const STEP_COLUMNS: [&str; 6] = ["step", "name", "completed_at", "output", "error", "child"];
const SHOW_FIELDS: [&str; 28] = [
    "id",
    "name",
    "class_name",
    "config_name",
    "status",
    "application",
    "application_version",
    "executor",
    "attempts",
    "user",
    "queue",
    "partition_key",
    "priority",
    "deduplication_id",
    "schedule",
    "parent",
    "forked_from",
    "attributes",
    "timeout_ms",
    "created_at",
    "not_before",
    "dequeued_at",
    "updated_at",
    "deadline_at",
    "completed_at",
    "input",
    "output",
    "error",
];

pub fn list(workflows: &[Value], as_json: bool) -> Result<()> {
    table::print(workflows, &LIST_COLUMNS, as_json)
}

pub fn steps(mut steps: Vec<Value>, as_json: bool) -> Result<()> {
    if !as_json {
        steps.iter_mut().for_each(make_readable);
    }
    table::print(&steps, &STEP_COLUMNS, as_json)
}

pub fn show(mut workflow: Value, as_json: bool) {
    if as_json {
        return println!("{workflow}");
    }
    make_readable(&mut workflow);
    for field in SHOW_FIELDS {
        let text = table::cell(field, &workflow[field]);
        if !text.is_empty() {
            println!("{field:<20} {}", escape::line(&text));
        }
    }
}

/// `verb` is what happened to the workflows that changed.
pub fn outcomes(outcomes: &[Outcome], verb: &str, as_json: bool) {
    for outcome in outcomes {
        let (id, status) = (&outcome.id, &outcome.status);
        let text = if outcome.changed {
            format!("workflow {id} {verb}")
        } else {
            format!("workflow {id} has already ended: {status}")
        };
        let json = json!({"id": id, "status": status, "changed": outcome.changed});
        report(as_json, json, text);
    }
}

fn make_readable(row: &mut Value) {
    let format = row["serialization"].as_str().map(str::to_owned);
    for field in ["input", "output", "error"] {
        if let Some(stored) = row[field].as_str() {
            row[field] = readable(stored, format.as_deref()).into();
        }
    }
}

/// A value that is stored as JSON is shown. Of any other, only the format and the size are shown.
fn readable(stored: &str, format: Option<&str>) -> String {
    if serde_json::from_str::<IgnoredAny>(stored).is_err() {
        return format!("<{}, {} bytes>", format.unwrap_or("opaque"), stored.len());
    }
    // The TypeScript library wraps a value in an object that also lists its types.
    let unwrapped = || {
        Some(
            dbos_text::json::parse(stored)
                .ok()?
                .get("json")?
                .to_string(),
        )
    };
    let unwrapped = (format == Some("js_superjson")).then(unwrapped).flatten();
    unwrapped.unwrap_or_else(|| stored.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_shown_and_a_pickle_is_only_named() {
        let wrapped = r#"{"json":[1,"a"],"__dbos_serializer":"superjson"}"#;
        assert_eq!(readable(wrapped, Some("js_superjson")), r#"[1,"a"]"#);
        assert_eq!(readable(wrapped, Some("portable_json")), wrapped);
        assert_eq!(
            readable("gARLAS4=", Some("py_pickle")),
            "<py_pickle, 8 bytes>"
        );
    }
}
