//! The result of each statement of a script, and which of them were rolled back.

use futures::TryStreamExt;
use kernel_sql_syntax::control::{Kind, first_words};
use kernel_sql_syntax::lexer;
use serde::Serialize;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::error::{Error, Result};
use crate::table::{self, Column, Limits, Table};

const STATEMENT_CHARS_SHOWN: usize = 200;
/// Besides the last query, so many queries keep their first rows.
const QUERIES_SHOWN: usize = 10;
const ROWS_SHOWN: usize = 20;

/// A statement that has succeeded.
#[derive(Debug, Serialize)]
pub struct Step {
    statement: String,
    is_rolled_back: bool,
    /// `None` for the last query, whose table is the response's.
    result: Option<Table>,
}

/// What a simple query has returned, by statement, up to its error.
#[derive(Default)]
pub struct Results {
    tables: Vec<Table>,
    /// The positions of the tables that have columns.
    queries: Vec<usize>,
    error: Option<Error>,
}

impl Results {
    pub async fn of(client: &Client, sql: &str, skipped: usize, limits: Limits) -> Self {
        let mut results = Self::default();
        results.error = results.receive(client, sql, skipped, limits).await.err();
        results
    }

    /// For a single statement.
    pub fn only(mut self) -> Result<Table> {
        self.error
            .map_or_else(|| Ok(self.tables.pop().unwrap_or_default()), Err)
    }

    async fn receive(
        &mut self,
        client: &Client,
        sql: &str,
        mut skipped: usize,
        limits: Limits,
    ) -> Result<()> {
        let mut messages = std::pin::pin!(client.simple_query_raw(sql).await?);
        let mut open = None;
        while let Some(message) = messages.try_next().await? {
            match (message, &mut open) {
                (SimpleQueryMessage::RowDescription(columns), open) => {
                    self.shorten_last_query();
                    let untyped = columns.iter().map(|column| Column::text(column.name()));
                    *open = Some(Table::new(untyped.collect()));
                }
                (SimpleQueryMessage::Row(_), _) if skipped > 0 => skipped -= 1,
                (SimpleQueryMessage::Row(row), Some(table)) => {
                    let cells = (0..row.len()).map(|index| row.get(index).into());
                    table.push(cells.collect(), limits);
                }
                (SimpleQueryMessage::CommandComplete(count), open) => {
                    self.queries
                        .extend(open.is_some().then_some(self.tables.len()));
                    self.tables
                        .push(open.take().unwrap_or_else(|| Table::changed(count)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn shorten_last_query(&mut self) {
        if let Some(&last) = self.queries.last() {
            let is_shown = self.queries.len() <= QUERIES_SHOWN;
            self.tables[last].truncate(if is_shown { ROWS_SHOWN } else { 0 });
        }
    }
}

/// Runs the text unchanged. Returns the result of its last query, and its steps if it has several.
pub async fn run(client: &Client, sql: &str, limits: Limits) -> Result<(Table, Vec<Step>)> {
    let statements = Vec::from_iter(lexer::statements(sql).into_iter().map(|(_, sql)| sql));
    let mut results = Results::of(client, sql, 0, limits).await;
    // SAVEPOINT succeeds only inside a transaction.
    if results.error.is_none() && client.batch_execute("SAVEPOINT is_open").await.is_ok() {
        let error = Error::refused("the script left a transaction open, which was rolled back");
        results.error = Some(error.hint("end the script with COMMIT"));
    }
    let done = &statements[..results.tables.len().min(statements.len())];
    let undone = rolled_back(done, results.error.is_none());
    let step = |((sql, is_rolled_back), table): ((&&str, bool), Table)| Step {
        statement: sql.trim().chars().take(STATEMENT_CHARS_SHOWN).collect(),
        is_rolled_back,
        result: Some(table),
    };
    let mut steps = Vec::from_iter(done.iter().zip(undone).zip(results.tables).map(step));
    match results.error {
        // Nobody knows how far the script has come.
        Some(error) if error.is_unavailable() => return Err(error),
        Some(error) => return Err(error.after_steps(steps)),
        None => {}
    }
    let mut last = Table::default();
    if let Some(&index) = results.queries.last().filter(|index| **index < steps.len()) {
        last = steps[index].result.take().unwrap_or_default();
        add_types(client, statements[index], &mut last).await;
    }
    if statements.len() == 1 {
        last = steps.pop().and_then(|step| step.result).unwrap_or(last);
    }
    Ok((last, steps))
}

/// A simple query reports no types. They stay unknown if the script has dropped what the query names.
async fn add_types(client: &Client, sql: &str, table: &mut Table) {
    if let Ok(statement) = client.prepare(sql).await {
        let typed = table::columns(&statement);
        let names = typed.iter().map(|column| &column.name);
        if names.eq(table.columns.iter().map(|column| &column.name)) {
            table.columns = typed;
        }
    }
}

/// For each of the statements, which have all succeeded. `has_ended_well` means that the server has then
/// committed the rest.
fn rolled_back(statements: &[&str], has_ended_well: bool) -> Vec<bool> {
    let mut undone = vec![false; statements.len()];
    let mut first = 0;
    let mut savepoints: Vec<(String, usize)> = Vec::new();
    for (index, sql) in statements.iter().enumerate() {
        let words = first_words(sql);
        let name = words.last().map_or("", |name| name.trim_matches('"'));
        let position = || savepoints.iter().rposition(|(known, _)| known == name);
        match (Kind::of(sql), words.first().map_or("", String::as_str)) {
            (Kind::Commit { .. }, _) => first = index + 1,
            (Kind::Rollback { .. }, _) => {
                undone[first..index].fill(true);
                first = index + 1;
            }
            (Kind::RollbackToSavepoint, _) => {
                if let Some(position) = position() {
                    undone[savepoints[position].1 + 1..index].fill(true);
                    savepoints.truncate(position + 1);
                }
            }
            (_, "release") => {
                let kept = position().unwrap_or(savepoints.len());
                savepoints.truncate(kept);
            }
            (_, "savepoint") => savepoints.push((name.into(), index)),
            _ => {}
        }
    }
    if !has_ended_well {
        undone[first..].fill(true);
    }
    undone
}

#[cfg(test)]
mod tests {
    use super::rolled_back;

    #[test]
    fn transactions_and_savepoints_decide_what_is_rolled_back() {
        for (script, has_ended_well, expected) in [
            ("a; b", true, ".."),
            ("a; b", false, "xx"),
            ("begin; a; rollback; b", true, "xx.."),
            ("a; commit; begin; b", false, "..xx"),
            (
                r#"savepoint "A"; a; savepoint a; rollback to "A""#,
                true,
                ".xx.",
            ),
            (
                "begin; savepoint s; a; rollback to S; b; end",
                true,
                "..x...",
            ),
            (
                "begin; savepoint s; a; savepoint s; release s; rollback to s; commit",
                true,
                "..xxx..",
            ),
        ] {
            let undone = rolled_back(&Vec::from_iter(script.split(';')), has_ended_well);
            let marks = undone.iter().map(|undone| if *undone { 'x' } else { '.' });
            assert_eq!(String::from_iter(marks), expected, "{script}");
        }
    }
}
