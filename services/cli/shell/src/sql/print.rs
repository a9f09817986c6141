//! Prints the result of a statement as a table, as JSON or as CSV.

use std::io::IsTerminal;

use cli_console::exit::tell;
use cli_console::output::Rows;
use cli_console::query::Answer;
use dbos_text::escape;

use super::SqlArgs;
use super::script::Action;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Table,
    Json,
    /// Without `exact`, text that a spreadsheet would run as a formula gets an apostrophe.
    Csv {
        exact: bool,
    },
}

impl Format {
    pub fn of(args: &SqlArgs) -> Self {
        match (args.json, args.csv) {
            (true, _) => Self::Json,
            (_, true) => Self::Csv { exact: args.exact },
            _ => Self::Table,
        }
    }

    /// Prints a message for the user. It must not mix with JSON or CSV on standard output.
    pub fn remark(self, text: &str) {
        match self {
            Self::Table => println!("{text}"),
            Self::Json | Self::Csv { .. } => text.lines().for_each(tell),
        }
    }

    pub fn print(self, answer: &Answer, action: Option<&Action>) {
        let rows = &answer.rows;
        let catalog = match action {
            Some(Action::Catalog(query)) if query.optional && rows.rows.is_empty() => return,
            Some(Action::Catalog(query)) => Some(query),
            _ => None,
        };
        match self {
            Self::Json => json(rows),
            Self::Csv { .. } if rows.columns.is_empty() => {}
            Self::Csv { exact } => csv(rows, exact),
            Self::Table if rows.columns.is_empty() => {
                println!("ok, {} rows", answer.count.unwrap_or(0));
            }
            Self::Table => {
                if let Some(query) = catalog {
                    println!("{}", escape::line(&query.title));
                }
                println!("{}", rows.table());
                match rows.rows.len() {
                    1 => println!("(1 row)"),
                    count => println!("({count} rows)"),
                }
            }
        }
    }
}

fn json(rows: &Rows) {
    if !rows.rows.is_empty() && rows.json_keys() != rows.columns {
        tell(format!(
            "WARNING:  columns share a name, so their JSON keys are {}; name them with AS",
            rows.json_keys().join(", ")
        ));
    }
    rows.json_lines().for_each(|row| println!("{row}"));
}

fn csv(rows: &Rows, exact: bool) {
    let is_terminal = std::io::stdout().is_terminal();
    let header: Vec<_> = rows.columns.iter().cloned().map(Some).collect();
    for row in std::iter::once(&header).chain(&rows.rows) {
        let fields: Vec<String> = row
            .iter()
            .map(|cell| dbos_text::csv_field(cell.as_deref(), exact))
            .collect();
        match is_terminal {
            true => println!("{}", escape::lines(&fields.join(","))),
            false => println!("{}", fields.join(",")),
        }
    }
}
