//! The rows of a CSV file, between its header and its footer.

use std::collections::{HashSet, VecDeque};
use std::iter::Chain;

use anyhow::Result;

use super::layout::{self, HEADER_HINT};
use super::lines::{Line, Lines};
use super::record::{Dialect, Record};
use crate::file_tables::description::{COLUMNS_MAX, Options};
use crate::file_tables::source::File;
use crate::file_tables::values::is_number_or_date;
use crate::file_tables::{bad_file, excerpt, over_limit};

const TOTALS: [&str; 9] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "totale",
    "totaal",
    "somme",
];

pub struct Csv<'a> {
    lines: Chain<std::vec::IntoIter<Result<Line>>, Lines<'a>>,
    options: &'a Options,
    pub dialect: Dialect,
    pub names: Vec<String>,
    pub header: Option<Record>,
    /// Whether detection has left out text above the header.
    pub has_title: bool,
    /// The rows that may turn out to be the footer.
    ahead: VecDeque<Record>,
}

/// Names are in lower case, so that SQL finds them without quotes however a file spells them.
pub fn column_name(text: &str) -> String {
    text.split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
        .to_lowercase()
}

fn unique_names<'a>(fields: impl Iterator<Item = &'a str>) -> Result<Vec<String>> {
    let (mut names, mut seen) = (Vec::new(), HashSet::new());
    for (position, field) in (1..).zip(fields) {
        if position > COLUMNS_MAX {
            return Err(over_limit(format!(
                "the header has more than {COLUMNS_MAX} columns"
            )));
        }
        let mut name = column_name(field);
        if name.is_empty() {
            name = format!("column_{position}");
        }
        while !seen.insert(name.clone()) {
            name = format!("{name}_{position}");
        }
        names.push(name);
    }
    Ok(names)
}

impl<'a> Csv<'a> {
    pub fn open(file: &'a File, options: &'a Options) -> Result<Self> {
        let mut rest = Lines::open(file, options)?;
        let layout = layout::detect(&mut rest, options)?;
        let sample: Vec<Result<Line>> = layout.sample.into_iter().map(Ok).collect();
        let (mut lines, dialect) = (sample.into_iter().chain(rest), layout.dialect);
        let mut header = None;
        if options.names.is_empty() || options.header_line.is_some() {
            let empty = || {
                bad_file(
                    "the file is empty, or ends before its header",
                    "write the file again, or remove it",
                )
            };
            header = Some(dialect.next_record(&mut lines)?.ok_or_else(empty)?);
        }
        let names = match &header {
            Some(header) if options.names.is_empty() => unique_names(header.fields())?,
            _ => unique_names(options.names.iter().map(String::as_str))?,
        };
        for _ in 0..options.skip_rows.unwrap_or(0) {
            if dialect.next_record(&mut lines)?.is_none() {
                break;
            }
        }
        Ok(Self {
            lines,
            options,
            dialect,
            names,
            header,
            has_title: layout.has_title,
            ahead: VecDeque::new(),
        })
    }

    /// The index of a column's field, or `None` if the column is to be read as NULL.
    pub fn position(&self, name: &str) -> Result<Option<usize>> {
        let position = self.names.iter().position(|found| found == name);
        if position.is_some() || self.options.fill_missing {
            return Ok(position);
        }
        let line = self.header.as_ref().map_or(1, |header| header.line);
        let message = format!(
            "line {line}: the header {} has no column {}",
            excerpt(&self.names.join(" | ")),
            excerpt(name)
        );
        Err(bad_file(message, "--fill-missing reads it as NULL"))
    }

    pub fn next_row(&mut self) -> Result<Option<Record>> {
        let footer = self.options.footer_rows;
        while self.ahead.len() <= footer.unwrap_or(1) {
            match self.dialect.next_record(&mut self.lines)? {
                Some(record) => self.ahead.push_back(record),
                None if footer.is_some() => return Ok(None),
                None => break,
            }
        }
        let Some(row) = self.ahead.pop_front() else {
            return Ok(None);
        };
        if footer.is_none() && self.ahead.is_empty() && is_totals(&row) {
            let message = format!(
                "line {}: {} looks like a row of totals",
                row.line,
                row.excerpt()
            );
            return Err(bad_file(
                message,
                "--footer-rows 1 leaves it out, and --footer-rows 0 keeps it",
            ));
        }
        self.check_width(&row)?;
        Ok(Some(row))
    }

    fn check_width(&self, row: &Record) -> Result<()> {
        let expected = self.names.len();
        let (found, hint) = if row.used_width() > expected {
            (
                row.used_width(),
                format!("quote the values that contain the delimiter; or {HEADER_HINT}"),
            )
        } else if row.width() < expected && !self.options.fill_missing {
            let hint = "--fill-missing reads the missing fields as NULL, and --footer-rows N leaves \
                        out the last N rows";
            (row.width(), hint.to_owned())
        } else {
            return Ok(());
        };
        Err(bad_file(
            format!(
                "line {}: expected {expected} fields, but {} has {found}",
                row.line,
                row.excerpt()
            ),
            hint,
        ))
    }
}

fn is_totals(row: &Record) -> bool {
    let label = row.values().find(|value| !is_number_or_date(value));
    let label = label.unwrap_or_default().trim_end_matches(':');
    TOTALS.iter().any(|word| label.eq_ignore_ascii_case(word))
}
