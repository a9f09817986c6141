//! What people and scripts see: tables, JSON rows, a spinner for anything over a second.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::time::Duration;

use comfy_table::{ContentArrangement, Table, presets};
use dbos_operation::{Observer, Result, Step};
use dbos_text::escape;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::Value;

use crate::exit::{tell, written};

/// What a column's values are in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnType {
    Text,
    Number,
    Bool,
}

/// Rows of text with their column names; `None` is NULL.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    pub columns: Vec<String>,
    /// By column; text where none is given.
    pub types: Vec<ColumnType>,
    pub rows: Vec<Vec<Option<String>>>,
}

impl Rows {
    pub fn new(columns: &[(&str, ColumnType)], rows: Vec<Vec<Option<String>>>) -> Self {
        Self {
            columns: columns.iter().map(|(name, _)| name.to_string()).collect(),
            types: columns
                .iter()
                .map(|(_, column_type)| *column_type)
                .collect(),
            rows,
        }
    }

    /// As a table for people, with control characters escaped.
    pub fn table(&self) -> Table {
        let mut table = Table::new();
        table
            .load_style(presets::UTF8_FULL_CONDENSED)
            .set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(self.columns.iter().map(|name| escape::aligned(name)));
        for row in &self.rows {
            let cells = row.iter().map(|cell| cell.as_deref().unwrap_or("NULL"));
            table.add_row(cells.map(escape::aligned));
        }
        table
    }

    pub fn json_keys(&self) -> Vec<String> {
        dbos_text::json_keys(&self.columns)
    }

    /// One JSON object per row: numbers and booleans as such, anything else as PostgreSQL prints it.
    /// A number that [`Value`] would round is a string.
    pub fn json(&self) -> Vec<Value> {
        let objects = self.objects(ColumnType::json);
        objects.map(Value::from_iter).collect()
    }

    /// As [`Rows::json`], as text. Each number is spelled as the server has sent it.
    pub fn json_lines(&self) -> impl Iterator<Item = String> {
        self.objects(ColumnType::json_text).map(|object| {
            let members = object.into_iter().map(|(key, value)| {
                format!(
                    "{}:{}",
                    Value::from(key),
                    value.as_deref().unwrap_or("null")
                )
            });
            format!("{{{}}}", members.collect::<Vec<_>>().join(","))
        })
    }

    fn objects<T>(
        &self,
        convert: fn(ColumnType, &str) -> T,
    ) -> impl Iterator<Item = BTreeMap<String, Option<T>>> {
        let keys = self.json_keys();
        self.rows.iter().map(move |row| {
            let types = self.types.iter().copied();
            let cells = row
                .iter()
                .zip(types.chain(std::iter::repeat(ColumnType::Text)));
            let cells = cells.map(|(cell, kind)| cell.as_deref().map(|text| convert(kind, text)));
            keys.iter().cloned().zip(cells).collect()
        })
    }

    /// Prints as a table, or one JSON object per line.
    pub fn print(&self, json: bool) -> Result<()> {
        let mut out = std::io::stdout().lock();
        written(if json {
            self.json_lines().try_for_each(|row| writeln!(out, "{row}"))
        } else {
            writeln!(out, "{}", self.table())
        })
    }
}

impl ColumnType {
    fn json(self, text: &str) -> Value {
        match (self, text) {
            (Self::Bool, "t") => true.into(),
            (Self::Bool, "f") => false.into(),
            // NaN and Infinity, which JSON does not have, stay text.
            (Self::Number, _) => dbos_text::json::parse(text).unwrap_or_else(|_| text.into()),
            _ => text.into(),
        }
    }

    fn json_text(self, text: &str) -> String {
        if self == Self::Number && dbos_text::json::parse(text).is_ok() {
            return text.to_owned();
        }
        self.json(text).to_string()
    }
}

/// A spinner on standard error; silent where that is not a terminal.
pub fn spinner(text: impl Into<String>) -> ProgressBar {
    spinner_on(ProgressDrawTarget::stderr(), text.into())
}

/// The same for what mostly takes less than a second: it shows itself only then.
pub fn late_spinner(text: impl Into<String>) -> ProgressBar {
    let bar = spinner_on(ProgressDrawTarget::hidden(), text.into());
    if std::io::stderr().is_terminal() {
        let late = bar.downgrade();
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if let Some(bar) = late.upgrade().filter(|bar| !bar.is_finished()) {
                bar.set_draw_target(ProgressDrawTarget::stderr());
            }
        });
    }
    bar
}

fn spinner_on(target: ProgressDrawTarget, text: String) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})")
        .unwrap_or(ProgressStyle::default_spinner());
    let bar = ProgressBar::with_draw_target(None, target)
        .with_style(style)
        .with_message(escape::line(&text));
    bar.enable_steady_tick(Duration::from_millis(100));
    bar
}

/// Shows the libraries' warnings on standard error, and their progress as spinners.
pub struct Terminal;

impl Observer for Terminal {
    fn notice(&self, text: &str) {
        tell(text);
    }

    fn step(&self, text: &str, is_usually_short: bool) -> Box<dyn Step> {
        let bar = if is_usually_short {
            late_spinner(text)
        } else {
            spinner(text)
        };
        Box::new(Spinner(bar))
    }
}

/// Dropping the bar clears its line.
struct Spinner(ProgressBar);

impl Step for Spinner {
    fn update(&self, text: String) {
        self.0.set_message(escape::line(&text));
    }

    fn notice(&self, text: &str) {
        self.0.suspend(|| tell(text));
    }
}

/// Prints a command's result as one line: `json`, or `text` with its control characters escaped.
pub fn report(as_json: bool, json: Value, text: impl Display) {
    if as_json {
        println!("{json}");
    } else {
        println!("{}", escape::line(&text.to_string()));
    }
}

/// Awaits `work` under a [`late_spinner`].
pub async fn waiting<T>(text: impl Into<String>, work: impl Future<Output = T>) -> T {
    let progress = late_spinner(text);
    let result = work.await;
    progress.finish_and_clear();
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_has_numbers_and_booleans_by_the_columns_type() {
        let cells = [
            "9007199254740993",
            "-99999999999999.99",
            "NaN",
            "t",
            "7",
            "8",
        ];
        let columns = [
            ("large", ColumnType::Number),
            ("part", ColumnType::Number),
            ("none", ColumnType::Number),
            ("flag", ColumnType::Bool),
            ("word", ColumnType::Text),
        ];
        let mut rows = Rows::new(&columns, vec![cells.map(|c| Some(c.to_owned())).to_vec()]);
        // Nobody said what it is.
        rows.columns.push("other".to_owned());
        let line = r#"{"flag":true,"large":9007199254740993,"none":"NaN","other":"8","part":-99999999999999.99,"word":"7"}"#;
        assert_eq!(Vec::from_iter(rows.json_lines()), [line]);
        assert_eq!(rows.json()[0]["part"], cells[1]);
    }

    #[test]
    fn columns_that_share_a_name_get_distinct_json_keys() {
        let columns = ["a", "a", "a_1", "b", "a"].map(|name| (name, ColumnType::Text));
        let keys = Rows::new(&columns, Vec::new()).json_keys();
        assert_eq!(keys, ["a_2", "a_3", "a_1", "b", "a"]);
    }
}
