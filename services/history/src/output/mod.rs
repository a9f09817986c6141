//! What commands print: tables, JSON, messages and progress.

mod result;

use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use anyhow::Result;
use comfy_table::{Table, presets};
use dbos_text::escape::{aligned, line as escape, lines};
use serde_json::{Map, Value};

pub use result::{Format, Printer};

/// Prints a line to standard error, with control characters escaped.
pub fn tell(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{}", escape(&line.to_string()));
}

/// Prints the outcome of a command: `value` with --json, and otherwise `text`. The caller
/// escapes the line breaks of values in `text`.
pub fn print(json: bool, value: &Value, text: impl Display) -> Result<()> {
    let line = match json {
        true => value.to_string(),
        false => lines(&text.to_string()),
    };
    Ok(writeln!(std::io::stdout(), "{line}")?)
}

/// Prints a table, or one JSON object per row.
pub fn print_rows(json: bool, columns: &[&str], rows: &[Vec<Value>]) -> Result<()> {
    let mut out = std::io::stdout().lock();
    if json {
        for row in rows {
            let keys = columns.iter().map(ToString::to_string);
            let object: Map<_, _> = keys.zip(row.iter().cloned()).collect();
            writeln!(out, "{}", Value::Object(object))?;
        }
        return Ok(());
    }
    let mut table = Table::new();
    table
        .load_style(presets::UTF8_FULL_CONDENSED)
        .set_header(columns.iter().copied().map(aligned));
    for row in rows {
        table.add_row(row.iter().map(|value| match value {
            Value::Null => "NULL".to_owned(),
            Value::String(text) => aligned(text),
            other => escape(&other.to_string()),
        }));
    }
    Ok(writeln!(out, "{table}")?)
}

/// Awaits `work`. After a second, a terminal shows `status()` and the elapsed time.
pub async fn with_progress<T>(status: impl Fn() -> String, work: impl Future<Output = T>) -> T {
    const CLEAR_LINE: &str = "\r\x1b[K";
    if !std::io::stderr().is_terminal() {
        return work.await;
    }
    let (start, mut work) = (Instant::now(), std::pin::pin!(work));
    let mut clear = "";
    loop {
        if let Ok(done) = tokio::time::timeout(Duration::from_secs(1), &mut work).await {
            eprint!("{clear}");
            return done;
        }
        clear = CLEAR_LINE;
        eprint!(
            "{clear}{} ({} s)",
            escape(&status()),
            start.elapsed().as_secs()
        );
    }
}
