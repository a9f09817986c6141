//! Infers a table's columns from every row of its files.
//!
//! Inference only counts. The scan that follows it reports the values that do not fit, with the
//! same errors as a query.

mod tally;

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::{Context, Result};

use super::description::{
    COLUMNS_MAX, Column, Decimal, Description, Format, Options, Type, check_name,
};
use super::source::File;
use super::text::{Csv, Lines, members};
use super::values::Cell;
use super::{bad_file, excerpt, over_limit, parquet};
use tally::{MARKS, ORDERS, Tally, Votes};

const GIVE_COLUMNS: &str = "give the columns with --column and --no-infer";

#[derive(Default)]
struct Survey {
    /// In the order of their first appearance.
    columns: Vec<(String, Tally)>,
    positions: HashMap<String, usize>,
    /// Whether a file is not separated by commas, as is usual where the comma is the decimal mark.
    has_other_delimiter: bool,
    notes: Vec<String>,
}

/// Completes the given columns with those of the files. Returns notes on what it has assumed.
pub fn complete(description: &mut Description, files: &[Arc<File>]) -> Result<Vec<String>> {
    let (mut survey, options) = (Survey::default(), &description.options);
    for file in files {
        let counted = match description.format {
            Format::Csv => survey.count_csv(file, options),
            Format::Jsonl => survey.count_jsonl(file, options),
            Format::Parquet => survey.count_parquet(file),
        };
        counted.with_context(|| file.path())?;
    }
    if survey.columns.is_empty() {
        return Err(bad_file(
            "the files are empty, so they show no columns",
            GIVE_COLUMNS,
        ));
    }
    let mut given = vec![None; survey.columns.len()];
    for column in &description.columns {
        let Some(position) = survey.positions.get(&column.name) else {
            let names: Vec<_> = survey
                .columns
                .iter()
                .map(|(name, _)| excerpt(name))
                .collect();
            return Err(bad_file(
                format!(
                    "--column: the files have no column {}",
                    excerpt(&column.name)
                ),
                format!("they have {}", names.join(", ")),
            ));
        };
        given[*position] = Some(column.kind);
    }
    description.columns = survey.decide(&given, options);
    Ok(survey.notes)
}

impl Survey {
    fn position(&mut self, name: &str) -> Result<usize> {
        if let Some(position) = self.positions.get(name) {
            return Ok(*position);
        }
        check_name(name).map_err(|error| bad_file(error.to_string(), GIVE_COLUMNS))?;
        let position = self.columns.len();
        if position == COLUMNS_MAX {
            return Err(over_limit(format!(
                "the files have more than {COLUMNS_MAX} columns"
            )));
        }
        self.positions.insert(name.to_owned(), position);
        self.columns.push((name.to_owned(), Tally::default()));
        Ok(position)
    }

    fn count_csv(&mut self, file: &File, options: &Options) -> Result<()> {
        let mut csv = Csv::open(file, options)?;
        self.has_other_delimiter |= csv.dialect.delimiter != ',';
        if let Some(header) = csv.header.as_ref().filter(|_| csv.has_title) {
            let (path, line) = (file.path(), header.line);
            self.notes.push(format!(
                "{path}: the text above line {line} is taken as a title (--header-line)"
            ));
        }
        let positions: Vec<usize> = csv
            .names
            .iter()
            .map(|name| self.position(name))
            .collect::<Result<_>>()?;
        while let Some(row) = csv.next_row()? {
            for (position, field) in positions.iter().zip(row.fields()) {
                self.columns[*position].1.count(Cell::csv(field), options);
            }
        }
        Ok(())
    }

    fn count_jsonl(&mut self, file: &File, options: &Options) -> Result<()> {
        for line in Lines::open(file, options)? {
            let line = line?;
            for member in members(&line)?.unwrap_or_default() {
                let position = self
                    .position(&member.key)
                    .with_context(|| format!("line {}", line.number))?;
                self.columns[position].1.count(member.cell(), options);
            }
        }
        Ok(())
    }

    fn count_parquet(&mut self, file: &Arc<File>) -> Result<()> {
        for (name, kind) in parquet::columns(file)? {
            let position = self.position(&name)?;
            let declared = &mut self.columns[position].1.declared;
            *declared = match (*declared, kind) {
                (Some(Type::Numeric(p, s)), Some(Type::Numeric(q, t))) if s == t => {
                    Some(Type::Numeric(p.max(q), s))
                }
                (Some(old), Some(new)) if parquet::widens(old, new) => Some(new),
                (old, new) => old.or(new),
            };
        }
        Ok(())
    }

    fn decide(&mut self, given: &[Option<Type>], options: &Options) -> Vec<Column> {
        // The decimal mark does not affect whether a column holds numbers, dates or text.
        let rough =
            |index: usize| given[index].unwrap_or(self.columns[index].1.kind(None, options));
        let tallies = || {
            self.columns
                .iter()
                .enumerate()
                .map(|(index, (_, tally))| (rough(index), tally))
        };
        let marks = total(
            tallies()
                .filter(|(kind, _)| kind.is_number())
                .map(|(_, tally)| tally.marks),
        );
        let orders = total(
            tallies()
                .filter(|(kind, _)| kind.has_date())
                .map(|(_, tally)| tally.orders),
        );
        let mut columns = Vec::new();
        for (index, (name, tally)) in self.columns.iter().enumerate() {
            let mut column = Column::new(name, rough(index));
            let mut note = |text: &str| self.notes.push(format!("column {} {text}", excerpt(name)));
            if column.kind.is_number() && options.decimal.is_none() {
                let borrowed = || note("takes its decimal mark from the other columns (--decimal)");
                column.decimal = choose(tally.marks, marks, borrowed).map(|index| MARKS[index]);
                let is_standard =
                    !self.has_other_delimiter && !tally.has_comma && marks.winner().is_none();
                if tally.marks.is_needed && is_standard {
                    note("is read with a decimal point, so 1.234 is not 1234 (--decimal)");
                    column.decimal = Some(Decimal::Point);
                } else if column.decimal == Some(Decimal::Comma) && !self.has_other_delimiter {
                    note("is read with a decimal comma, so 1,5 is not a list (--column)");
                }
            } else if column.kind.has_date() && options.date_order.is_none() {
                let borrowed = || {
                    note("takes the order of day and month from the other columns (--date-order)")
                };
                column.date_order =
                    choose(tally.orders, orders, borrowed).map(|index| ORDERS[index]);
            }
            if let Some(doubt) = tally.doubt(column.kind).filter(|_| given[index].is_none()) {
                note(doubt);
            }
            column.kind =
                given[index].unwrap_or(tally.kind(options.decimal.or(column.decimal), options));
            columns.push(column);
        }
        columns
    }
}

fn total(columns: impl Iterator<Item = Votes>) -> Votes {
    let mut sum = Votes::default();
    for votes in columns {
        sum.only = [0, 1].map(|index| sum.only[index] + votes.only[index]);
    }
    sum
}

/// A column's own spelling. If it shows none but needs one, the spelling that all others agree on.
fn choose(own: Votes, all: Votes, on_borrow: impl FnOnce()) -> Option<usize> {
    let agreed = all
        .winner()
        .filter(|_| own.is_needed && all.only.contains(&0));
    own.winner().or_else(|| agreed.inspect(|_| on_borrow()))
}
